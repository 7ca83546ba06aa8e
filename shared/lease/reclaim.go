package lease

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// ByFailover is the EndedBy of a lease that drains because a failover could not be recovered. Its holder
// may reclaim it.
const ByFailover = "failover"

// IsReclaimable reports whether Reclaim can make l live again.
func (l Lease) IsReclaimable() bool {
	return l.State == Draining && l.EndReason == HistoryWasCut && l.hasMark(markReclaimable)
}

// IsEnding reports whether l drains, and cannot become live again.
func (l Lease) IsEnding() bool { return l.State == Draining && !l.IsReclaimable() }

// Reclaim makes a lease live again that drains because of a failover (DESIGN 5.8). A node asks for it
// only for a hold whose deadline has never passed, so the lost part of the history has no successor. The
// session may have expired in the store, which has missed its renewals. The scope stays closed until the
// nodes have reported. The lease makes no keep, because a give-back may be lost. A retry answers Claimed.
func Reclaim(f Facts, p Policy, c Case, r Ref) (Change, Answer) {
	refused := f.CheckSession(c.Sessions[r.Session], r.Session, r.Nonce)
	if refused != nil && refused.Reason != SessionExpired {
		return Change{}, *refused
	}
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	l, ok := c.findLease(r)
	if !ok {
		return ch, lostAnswer(c, r)
	}
	switch {
	case l.State == Live:
		return ch, Answer{Code: Claimed, Lease: &l, Epoch: l.Epoch}
	case l.IsReclaimable() && f.Domains == nil && c.Scope.State != Quarantined:
		live, a := f.makeLiveAgain(l, c.Sessions[r.Session])
		return ch.merge(live), a
	}
	return ch, lostAnswer(c, r)
}

// isNewlyReclaimed reports whether a rule has just reclaimed l. Such a lease has not been through a store, so only
// the mark itself counts.
func (l Lease) isNewlyReclaimed() bool {
	_, marked := l.Marks[markReclaimed]
	return marked && l.State == Live
}

func (f Facts) makeLiveAgain(l Lease, s Session) (Change, Answer) {
	s.SetVersion++
	l.State = Live
	l.setEnd("", "", "")
	l.setMark(markReclaimed, "")
	l.DrainUntil, l.DrainVersion = time.Time{}, SetVersion{}
	reason := l.Holder.String() + " has held it without a gap; repeat a force release or a revocation that the failover has lost"
	line := f.newAuditLine("node "+l.Node, auditaction.LeaseReclaimed, l, reason)
	ch := Change{Leases: []Lease{l}, Sessions: []Session{s}, Audit: []Audit{line}}
	return ch, Answer{Code: Claimed, Lease: &l, Epoch: l.Epoch}
}

// ReclaimLostGrant is Reclaim for a lease that the store lacks, because a failover has lost its grant
// (DESIGN 5.8). held is the lease as its node got it. The caller has verified its receipt, and that the
// store has no tombstone of it. The case needs the unsettled leases.
func ReclaimLostGrant(f Facts, p Policy, c Case, nonce string, held Lease, reservationID string) (Change, Answer) {
	ref := Ref{Session: held.Session, Nonce: nonce, Lease: held.ID, Epoch: held.Epoch}
	ch, a := Reclaim(f, p, c, ref)
	if a.Code != Lost {
		return ch, a
	}
	c = c.Apply(ch)
	a.Detail = f.describeReclaimObstacle(p, c, held)
	if a.Detail != "" {
		return ch, a
	}
	made := f.RecordWitness(p, c, Witness{Epoch: held.Epoch, Node: held.Node})
	made = made.merge(f.settlePredecessors(p, c.Apply(made), held))
	used, err := f.consumeReservation(p, c, AcquireRequest{LeaseID: held.ID, Reservation: reservationID})
	if err == nil {
		made.Reservations = append(made.Reservations, used)
	}
	rebuilt := f.rebuildLease(p, held)
	made = made.merge(restoreOrdinalOfGrant(c.Apply(made).Scope, rebuilt))
	session := c.Apply(made).Sessions[held.Session]
	live, a := f.makeLiveAgain(rebuilt, session)
	return ch.merge(made).merge(live), a
}

// restoreOrdinalOfGrant records that the ordinal of a lost grant has started. If the ordinal of the scope was
// lowered while the store lacked that lease, only its success counts, like that of any holder.
func restoreOrdinalOfGrant(before Record, held Lease) Change {
	rec := before.withGrant(held)
	rec.Lowering = rec.Lowering.withHolder(held)
	if rec == before {
		return Change{}
	}
	return Change{Scope: &rec}
}

// settlePredecessors settles the earlier leases of the slots of held, as the lost history had done before
// its grant.
func (f Facts) settlePredecessors(p Policy, c Case, held Lease) Change {
	detail := fmt.Sprintf("the database has lost its end, which preceded the grant of epoch %d", held.Epoch)
	how := endDetails{by: Authority, detail: detail, clean: true}
	end := func(c Case, l Lease, s Session) Change { return f.endLease(p, c, l, s, l.EndReason, how) }
	steps := slices.Collect(c.stepThrough(filter(c.Leases, held.conflictsWith), end))
	for _, l := range filter(c.Unsettled, held.conflictsWith) {
		if l.Epoch < held.Epoch {
			l.Unsettled = false
			line := f.newAuditLine(Authority, auditaction.LeaseSettled, l, detail)
			steps = append(steps, Change{Leases: []Lease{l}, Audit: []Audit{line}})
		}
	}
	ch := mergeAll(steps)
	for _, l := range ch.Leases {
		ch.Evidence = append(ch.Evidence, f.closeEvidenceOfLease(c, l, "settled before a later grant")...)
	}
	return ch
}

// describeReclaimObstacle says why a lost grant cannot come back, or returns "".
func (f Facts) describeReclaimObstacle(p Policy, c Case, held Lease) string {
	isSame := func(l Lease) bool { return l.ID == held.ID || l.Epoch == held.Epoch }
	isRival := func(l Lease) bool { return held.conflictsWith(l) && (l.Epoch > held.Epoch || l.State != Draining) }
	switch {
	case !f.Failover || f.Domains != nil:
		return "this kind of data loss ends every lease"
	case f.Forgotten() == 0 || max(held.Epoch, c.Scope.Epoch).Generation() >= f.Generation:
		return "grants have resumed since the failover"
	case c.Scope.State == Quarantined:
		return "the scope is quarantined"
	case held.Purpose != Work || held.Confirm || p.ConfirmEach:
		return "the lease relies on evidence that may be lost"
	case !held.fitsPolicy(p):
		return fmt.Sprintf("slots %v do not fit the policy of the scope", held.Slots)
	case slices.ContainsFunc(c.Leases, isSame) || slices.ContainsFunc(c.Unsettled, isSame):
		return "the lease has ended"
	case slices.ContainsFunc(c.Leases, isRival):
		return "another lease has its slot"
	}
	return ""
}

// conflictsWith reports whether the two leases cannot exist together.
func (l Lease) conflictsWith(other Lease) bool {
	if l.admitsShared(other) || other.admitsShared(l) {
		return false
	}
	sharesSlot := slices.ContainsFunc(l.Slots, func(slot int) bool { return slices.Contains(other.Slots, slot) })
	return sharesSlot || l.excludes(other) || other.excludes(l)
}

// excludes reports whether the mode of l keeps other out, whichever slots they have.
func (l Lease) excludes(other Lease) bool {
	if l.IsShared() && other.hasOrdinarySlot() {
		return true
	}
	return l.Exclusive && other.Units() > 0
}

// fitsPolicy reports whether p could have given l its slots. The receipt does not cover them.
func (l Lease) fitsPolicy(p Policy) bool {
	if l.IsShared() {
		return !l.Exclusive && p.describeSharingObstacle(l.Scope) == ""
	}
	isOutside := func(slot int) bool { return slot < 0 || slot >= p.Slots() }
	if slices.ContainsFunc(l.Slots, isOutside) || checkOneOwnerPerSlot([]Lease{l}) != nil {
		return false
	}
	mustBeExclusive := p.Requirement == Exclusive && l.Units() > 0
	return l.Exclusive == mustBeExclusive
}

// rebuildLease takes from a node's copy of a lease only what a grant sets.
func (f Facts) rebuildLease(p Policy, held Lease) Lease {
	l := Lease{
		ID:           held.ID,
		Scope:        held.Scope,
		Slots:        append([]int{}, held.Slots...),
		Exclusive:    held.Exclusive,
		Holder:       held.Holder,
		Origin:       held.Origin,
		Session:      held.Session,
		Node:         held.Node,
		Epoch:        held.Epoch,
		Purpose:      Work,
		AcquiredAt:   held.AcquiredAt,
		ClaimBy:      f.Stamp(),
		MaxUntil:     held.MaxUntil,
		Lineage:      held.Lineage,
		Ordinal:      held.Ordinal,
		Supersedable: held.Supersedable,
	}
	if l.AcquiredAt.IsZero() || l.AcquiredAt.After(f.Now) {
		l.AcquiredAt = f.Stamp()
	}
	latest := l.AcquiredAt.Add(p.MaxHold)
	endsTooLate := l.MaxUntil.IsZero() || l.MaxUntil.After(latest)
	if p.MaxHold > 0 && endsTooLate {
		l.MaxUntil = latest
	}
	return l.MarkOperation(held.Operation())
}
