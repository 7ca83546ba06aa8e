package lease

import (
	"time"

	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// Settle ends every lease of the scope whose session has gone silent, that was not
// claimed in time, or that has drained. A lease that was held for longer than the policy
// allows starts to drain. The sweeper calls Settle, and so does every request for the scope before
// it is decided. So an expired lease blocks nobody even when no sweeper runs (FC-08). A lease
// within its grace stays: only a grant ends it.
func (f Facts) Settle(p Policy, c Case) Change {
	ch := c.changeEach(c.Leases, func(c Case, l Lease, s Session) Change { return f.settleLease(p, c, l, s) })
	return ch.merge(Change{Reservations: f.settleReservations(p, c.Apply(ch))})
}

func (f Facts) settleLease(p Policy, c Case, l Lease, s Session) Change {
	ch, evicted := f.evictIfDomainNotServed(p, c, l)
	if evicted {
		return ch
	}
	if l.isHeldByOperator() {
		return f.expireOperatorLease(p, c, l)
	}
	if l.IsKeep() {
		return f.endKeepIfDue(p, c, l)
	}
	switch l.State {
	case Granted:
		if f.isSessionSilent(s, f.scopeLockDelay(p)) || f.hasClaimTimedOut(p, l, s) {
			how := endDetails{by: Authority, detail: "the grant was not claimed in time", clean: true}
			return f.endLease(p, c, l, s, Unclaimed, how)
		}
	case Live:
		if s.End == SessionRevoked {
			return f.endLeaseOfRevokedSession(p, c, l, s)
		}
		// A holder that was frozen, cut off or killed loses its lease here, and only when it can no longer act.
		if f.isSessionSilent(s, f.EndDelay(p, l, s)) && !f.IsInGrace(p, l, s) {
			return f.expireLease(p, c, l, s)
		}
		if f.hasSupersedeTimedOut(p, l, s) {
			return f.startDrain(l, s, Superseded, Authority, "by "+HolderOf(l.SupersededBy).String())
		}
		if f.isPastMaxUntil(l, s) {
			return f.startDrain(l, s, MaxHold, Authority, f.describePassedLimit(p, c, l))
		}
		if l.IsDelegation() {
			return f.recallIfObstructed(p, c)
		}
	case Draining:
		if l.isDrainAppliedBy(s) {
			l.clearSurvivors()
		}
		if f.hasDrained(p, l, s) {
			how := endDetails{by: l.EndedBy, detail: l.EndDetail, clean: l.EndReason == ForcedUnreconciled}
			return f.endLease(p, c, l, s, l.EndReason, how)
		}
	case Ended:
	}
	return Change{}
}

// hasClaimTimedOut reports whether the time to claim the grant l is over.
func (f Facts) hasClaimTimedOut(p Policy, l Lease, s Session) bool {
	return f.isExpiryPauseOver(s.TTL, 0) && !f.isDeadlinePending(l.ClaimBy, p.ClaimTimeout+f.LockDelay)
}

func (f Facts) expireLease(p Policy, c Case, l Lease, s Session) Change {
	return f.endLease(p, c, l, s, Expired, endDetails{by: Authority, detail: describeSilence(s)})
}

func describeSilence(s Session) string {
	switch s.End {
	case SessionClosed:
		return "its session was closed before the lease was released"
	case SessionReplaced:
		return "another process of the node has replaced its session"
	case SessionOpen, SessionRevoked:
	}
	return "its session sent no heartbeat for the ttl of " + s.TTL.String() + " and the lock delay"
}

// isPastMaxUntil reports whether the lease's own limit has passed. A limit has no
// longest span, so a clock that was stepped back only delays it, which is safe.
func (f Facts) isPastMaxUntil(l Lease, s Session) bool {
	return !l.MaxUntil.IsZero() && f.isExpiryPauseOver(s.TTL, 0) && f.timeUntilLimit(l) <= 0
}

// timeUntilLimit returns how long it takes until MaxUntil has certainly come. A lease that was granted by
// a clock that is ahead has its limit from that clock too, and would otherwise last too long.
func (f Facts) timeUntilLimit(l Lease) time.Duration {
	earliest := f.Doubt.Earliest(f.Now)
	if l.AcquiredAt.Sub(earliest) > reservation.ClockTolerance {
		return l.MaxUntil.Sub(f.Now)
	}
	return l.MaxUntil.Sub(earliest)
}

// hasDrained reports whether a lease that was ended early can have no effect any more. That is so if
// its session was closed, or has applied the set that ends the lease, or if the time for which it
// trusted the lease has passed (DESIGN 3, Session 7; FC-90). With survivors, time alone is not enough:
// the session must be silent too, and the end then blocks the scope.
func (f Facts) hasDrained(p Policy, l Lease, s Session) bool {
	if s.End == SessionClosed || l.isDrainAppliedBy(s) {
		return true
	}
	if l.hasSurvivors() && !f.isSessionSilent(s, f.scopeLockDelay(p)) {
		return false
	}
	return f.hasDrainTimePassed(p, l, s)
}

func (l Lease) isDrainAppliedBy(s Session) bool { return !s.Applied.Before(l.DrainVersion) }

func (f Facts) hasDrainTimePassed(p Policy, l Lease, s Session) bool {
	wait := f.EndDelay(p, l, s)
	return f.isSessionPauseOver(s, wait) && !f.isDeadlinePending(l.DrainUntil.Add(wait), f.maxDeadlineAhead(s)+wait)
}

// endDetails says how a lease has ended.
type endDetails struct {
	by, detail string
	// receipt is zero if the node has sent none.
	receipt Quiescence
	// accounted says that the node has reported what the lease leaves.
	accounted bool
	// clean says that nothing can be running or unknown under the lease.
	clean bool
	hook  hookResult
}

// endLease makes the tombstone, raises the session's set version, and closes the
// scope where an unclean end demands it. The reservation of a grant that was never claimed
// becomes valid again.
func (f Facts) endLease(p Policy, c Case, l Lease, s Session, why EndReason, how endDetails) Change {
	var ch Change
	p = p.forEndOf(l)
	if l.IsShared() {
		how.clean = true // Not even a process that has survived it blocks the scope.
	}
	if l.State == Granted {
		ch.Reservations = f.restoreConsumedReservation(c, l)
		ch.Scope = l.returnUncheckedEnd(c.Scope)
	}
	isResetDue := p.isResetDueAfter(c, l, why, how)
	l.State, l.EndedAt = Ended, f.Now
	l.setEnd(why, how.by, how.detail)
	l.Unknown = how.receipt.Unknown
	l.Accounted = how.accounted || l.IsKeep()
	l.Unsettled = !how.clean && p.OnUncleanEnd != FreeAfter
	l.Marks = l.Marks.without(markResetDue)
	if isResetDue {
		l.Unsettled = true
		l.Accounted = true
		l.setMark(markResetDue, "")
	}
	if l.hasSurvivors() && !how.clean {
		l.Unsettled = true // A process that still runs blocks the scope, whatever the policy says.
	}
	leftWork := l.Purpose == Work && l.Unsettled && !isResetDue
	var scheduled []Audit
	if leftWork {
		l.Marks = l.Marks.with(markBlockedScope, "")
		l.recordBlockEpoch(p, c.Scope)
		scheduled = f.scheduleReopen(p, c.Scope, &l, how.receipt)
	}
	lacksReport := !l.Accounted && !how.receipt.Partial
	if leftWork && lacksReport {
		f.expectReport(p, c.Scope, &l, s)
		scheduled = f.scheduleReopenWithoutReport(p, c.Scope, &l, s)
	}
	ch.Leases = []Lease{l}
	if s.ID != "" {
		s.SetVersion++
		ch.Sessions = []Session{s}
	}
	ch.Audit = []Audit{f.newAuditLine(how.by, auditaction.LeaseEnded(l.ShownEndReason()), l, how.detail)}
	wasOpen := c.Scope.State == Open
	awaitsOperator := c.Scope.State == Blocked && !c.Scope.Forgotten && p.OnUncleanEnd != CleanAfter
	switch {
	case wasOpen && isResetDue:
		ch = ch.merge(f.closeUntilReset(c.Scope, l))
	case wasOpen && l.Unsettled:
		ch = ch.merge(f.blockAfterUncleanEnd(c.Scope, l, describeBlockAtEnd(l, s, how)))
	case awaitsOperator && leftWork:
		ch = ch.merge(extendBlockReason(c.Scope, l, how.receipt))
	}
	ch.Audit = append(ch.Audit, scheduled...)
	if l.IsDelegation() {
		return addDelegationEnd(ch, c, l)
	}
	return ch
}

// blockAfterUncleanEnd keeps the next holder out, because a write of l may still take effect at its provider.
func (f Facts) blockAfterUncleanEnd(rec Record, l Lease, reason string) Change {
	rec.State = Blocked
	rec.Reason = reason
	line := f.newAuditLine(Authority, auditaction.ScopeBlockedByLease, l, reason)
	return Change{Scope: &rec, Audit: []Audit{line}}
}

// startDrain ends l early. It still keeps others out, until hasDrained proves that its holder has stopped.
func (f Facts) startDrain(l Lease, s Session, why EndReason, by, detail string) Change {
	ch := Change{}
	if s.ID != "" {
		s.SetVersion++
		ch.Sessions = []Session{s}
	}
	l.State = Draining
	l.DrainUntil = s.ExpiresAt
	l.DrainVersion = s.Version(f.Generation)
	l.setEnd(why, by, detail)
	ch.Leases = []Lease{l}
	ch.Audit = []Audit{f.newAuditLine(by, auditaction.LeaseDraining, l, joinDetail(string(why), detail))}
	return ch
}

func (f Facts) newAuditLine(actor, action string, l Lease, reason string) Audit {
	return Audit{
		At:     f.Stamp(),
		Actor:  actor,
		Action: action,
		Scope:  l.Scope.String(),
		Lease:  l.ID,
		Node:   l.Node,
		Epoch:  l.Epoch,
		Reason: reason,
	}
}
