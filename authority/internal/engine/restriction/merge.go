package restriction

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// QuarantineActions returns the actions of the lines which show that a database has had a quarantine.
func QuarantineActions() []string {
	return []string{auditaction.ScopeQuarantined, auditaction.QuarantineLifted}
}

func chooseAction(isInForce bool) string {
	if isInForce {
		return auditaction.RestrictionRestored
	}
	return auditaction.RestrictionLifted
}

// Merger applies facts to one scope, to freezes or to a session. The case needs its evidence.
type Merger struct {
	Facts  lease.Facts
	Policy lease.Policy
	Case   lease.Case
	// Imports says that the fact is from another site. Its epoch then shows no loss in this database.
	Imports bool
}

// Merge returns what a fact changes. It is idempotent. It ends no lease and opens no scope.
func (m Merger) Merge(f Fact, s Stored) lease.Change {
	switch f.Kind() {
	case OfSession:
		return m.mergeSession(*f.Session)
	case OfClosure:
		return m.mergeClosure(*f.Closure, s.Closure)
	case OfOrdinal:
		return m.mergeOrdinal(f.Ordinal.State)
	case OfQuarantine:
		return m.mergeQuarantine(*f.Quarantine, s.Quarantined)
	case OfBlock:
		return m.mergeBlock(*f.Block, s.Lease)
	case OfNode, OfJoinToken, Invalid:
	}
	return lease.Change{}
}

func (m Merger) newAuditLines(action string, e epoch.Epoch, reason string) []lease.Audit {
	return []lease.Audit{{
		At:     m.Facts.Stamp(),
		Actor:  lease.Authority,
		Action: action,
		Scope:  m.Case.Scope.Scope.String(),
		Epoch:  e,
		Reason: reason,
	}}
}

// mergeClosure orders by id: an end is final, and otherwise the later expiry counts.
func (m Merger) mergeClosure(r reservation.Reservation, stored *reservation.Reservation) lease.Change {
	if i := slices.IndexFunc(m.Case.Reservations, func(p reservation.Reservation) bool { return p.ID == r.ID }); i >= 0 {
		stored = &m.Case.Reservations[i]
	}
	r = m.Facts.ToStore(r)
	switch {
	case r.State == reservation.Expired, stored != nil && !stored.State.Alive():
		return lease.Change{}
	case stored != nil && r.State.Alive() && !r.ExpiresAt.After(stored.ExpiresAt):
		return lease.Change{}
	}
	lines := m.newAuditLines(chooseAction(r.State.Alive()), m.Case.Scope.Epoch, r.String())
	lines[0].Scope = r.On
	return lease.Change{Reservations: []reservation.Reservation{r}, Audit: lines}
}

func (m Merger) mergeOrdinal(known lease.OrdinalState) lease.Change {
	before := m.Case.Scope.OrdinalState()
	after := before.Merge(known)
	if after == before {
		return lease.Change{}
	}
	rec := m.Case.Scope.WithOrdinalState(after)
	ch := lease.Change{Scope: &rec}
	had, has := before.Ordinal, after.Ordinal
	if has == had {
		had, has = m.Case.Scope.HighestOrdinal(), rec.HighestOrdinal()
	}
	if has != had {
		reason := fmt.Sprintf("the highest ordinal is %d; the database had %d", has, had)
		ch.Audit = m.newAuditLines(chooseAction(has > had), rec.Epoch, reason)
	}
	return ch
}

// mergeQuarantine orders by epoch. The epochs of a later generation show no repair, because they may have been
// granted after the data loss, by a replica that did not know of the quarantine.
func (m Merger) mergeQuarantine(q Quarantine, lastLine *epoch.Epoch) lease.Change {
	rec := m.Case.Scope
	isRecorded := lastLine != nil && *lastLine >= q.Epoch
	if q.Lifted {
		return m.liftQuarantine(q, isRecorded)
	}
	wasRepaired := rec.Epoch > q.Epoch && rec.Epoch.Generation() == q.Epoch.Generation()
	if isRecorded || wasRepaired || rec.State == lease.Quarantined {
		return lease.Change{}
	}
	rec = m.raiseEpoch(q.Epoch)
	rec.State, rec.Reason = lease.Quarantined, q.Reason
	lines := slices.Concat(
		m.newAuditLines(auditaction.RestrictionRestored, q.Epoch, "the quarantine"),
		m.newAuditLines(auditaction.ScopeQuarantined, q.Epoch, q.Reason),
	)
	return lease.Change{Scope: &rec, Audit: lines}
}

// liftQuarantine leaves the scope closed like every other one after a data loss.
func (m Merger) liftQuarantine(q Quarantine, isRecorded bool) lease.Change {
	const reason = "its quarantine was lifted before the database lost data"
	rec := m.Case.Scope
	lines := m.newAuditLines(auditaction.QuarantineLifted, q.Epoch, reason)
	switch {
	case rec.State == lease.Quarantined && rec.Epoch <= q.Epoch:
		rec.State, rec.Reason = lease.Blocked, reason
		return lease.Change{Scope: new(m.awaitReports(rec)), Audit: lines}
	case isRecorded:
		return lease.Change{}
	}
	return lease.Change{Audit: lines}
}

// mergeBlock orders by the row of the lease: once settled, it stays so. If the database has the lease before
// its end, the data loss ends it uncleanly.
func (m Merger) mergeBlock(l lease.Lease, stored *lease.Lease) lease.Change {
	isSame := func(other lease.Lease) bool { return other.ID == l.ID }
	if i := slices.IndexFunc(m.Case.Unsettled, isSame); i >= 0 && !l.Unsettled {
		return m.settleLease(m.Case.Unsettled[i])
	}
	if stored != nil || slices.ContainsFunc(m.Case.Unsettled, isSame) || slices.ContainsFunc(m.Case.Leases, isSame) {
		return lease.Change{}
	}
	if l.Node == "" { // it stands for a grant, so any free epoch will do
		l.Epoch = max(l.Epoch, m.Case.Scope.Epoch+1)
	}
	l.Accounted = false // its effects are lost, so its node reports them again
	rec := m.raiseEpoch(l.Epoch)
	reason := fmt.Sprintf("lease %s of %s was settled", l.ID, l.Holder)
	if l.Unsettled {
		reason = describeBlock(l)
	}
	if l.Unsettled && rec.State != lease.Quarantined {
		rec.State, rec.Reason = lease.Blocked, joinReasons(reason, rec.Reason)
	}
	return lease.Change{Scope: &rec, Leases: []lease.Lease{l}, Audit: m.newLeaseAuditLines(l, reason)}
}

func describeBlock(l lease.Lease) string {
	if l.Node == "" && l.EndReason == lease.Moved {
		return "it was blocked " + l.EndDetail
	}
	return joinReasons(fmt.Sprintf("lease %s of %s has ended uncleanly (%s)", l.ID, l.Holder, l.EndReason), l.EndDetail)
}

func joinReasons(first, second string) string {
	if second == "" {
		return first
	}
	return first + "; " + second
}

func (m Merger) newLeaseAuditLines(l lease.Lease, reason string) []lease.Audit {
	lines := m.newAuditLines(chooseAction(l.Unsettled), l.Epoch, reason)
	lines[0].Lease, lines[0].Node = l.ID, l.Node
	return lines
}

// settleLease settles a lease with its effects. The scope reopens when the nodes have reported.
func (m Merger) settleLease(l lease.Lease) lease.Change {
	const reason = "settled before the database lost data"
	l.Unsettled = false
	ch := lease.Change{Scope: new(m.awaitReports(m.Case.Scope)), Leases: []lease.Lease{l}, Audit: m.newLeaseAuditLines(l, reason)}
	for _, e := range m.Case.Evidence {
		if e.Effect.Lease == l.ID {
			e.Effect.State, e.Effect.Reason = effect.Reconciled, reason
			e.Effect.SettledAt, e.ReportedAt = m.Facts.Stamp(), m.Facts.Stamp()
			ch.Evidence = append(ch.Evidence, e)
		}
	}
	return ch
}

// raiseEpoch returns the record with at least that epoch. A receipt for it would close the scope, and no
// longer does afterwards. So the scope is closed here.
func (m Merger) raiseEpoch(e epoch.Epoch) lease.Record {
	rec := m.Facts.EffectiveRecord(m.Policy, m.Case.Scope)
	if e <= rec.Epoch {
		return rec
	}
	rec.Epoch = e
	// A grant that is ahead of its domain shows that this site has lost that it was the owner, and may still be.
	hasMovedOn := m.Facts.CheckOwnedHere(rec.Scope) != nil && e.Generation() <= m.Facts.GenerationOf(rec.Scope)
	if m.Imports || m.Policy.OnUncleanEnd == lease.FreeAfter || hasMovedOn {
		return rec
	}
	if rec.State == lease.Open {
		rec.State, rec.Reason = lease.Blocked, fmt.Sprintf("the database had lost the grant of epoch %d, so its work may still be running", e)
	}
	return m.awaitReports(rec)
}

// awaitReports makes a closed scope wait for the nodes, as a data loss does.
func (m Merger) awaitReports(rec lease.Record) lease.Record {
	if !rec.Forgotten {
		rec.Forgotten, rec.ForgottenAt = true, m.Facts.Stamp()
	}
	return rec
}
