package lease

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// mayBeLost ends the audit line that reopens a scope after a data loss.
const mayBeLost = "recent freezes may be lost, and so may ordinals that no node reports again"

// mayStillRun follows the cause of a data loss in the reason of a scope.
const mayStillRun = ", so work that the database has forgotten may still be running"

// Forget applies a data loss of the store to one scope (DESIGN 5.8). Every earlier lease drains, because
// the lost history may have replaced its holder. Unless the policy is free, the scope closes too, because
// a holder without a record may have acted. A scope that was never granted is left to CloseUnseen.
// Facts.Generation must have been raised already.
func (f Facts) Forget(p Policy, c Case, why string) Change {
	var ch Change
	for _, l := range c.Leases {
		ch = ch.merge(f.forgetLease(p, c.Apply(ch), l, why))
	}
	isUnseen := c.Scope.Epoch == 0 && !c.Scope.Forgotten
	if p.OnUncleanEnd == FreeAfter || isUnseen {
		return ch
	}
	if c.Scope.Forgotten { // a further data loss: nodes that have reported must report again
		rec := c.Scope
		rec.ForgottenAt = f.Stamp()
		return ch.merge(Change{Scope: &rec})
	}
	return ch.merge(f.closeScopeAsForgotten(c.Apply(ch), Blocked, "history-cut", why+mayStillRun))
}

// forgetLease ends a lease early for a data loss. Evidence may be missing now, so a lease that relies on
// it cannot be reclaimed: one that is to reopen the scope, or one whose effects count as confirmed.
func (f Facts) forgetLease(p Policy, c Case, l Lease, why string) Change {
	isReclaimableKind := l.Purpose == Work && !l.Confirm && !l.isSessionless()
	mayReclaim := f.Failover && isReclaimableKind
	if mayReclaim && l.State != Ended && !l.IsEnding() {
		ch := f.startDrain(l, c.Sessions[l.Session], HistoryWasCut, ByFailover, why)
		ch.Leases[0].setMark(markReclaimable, "")
		return ch
	}
	return f.endOrDrainLease(p, c, l, HistoryWasCut, why)
}

// endOrDrainLease ends a lease early, in any state. One with a session drains first.
func (f Facts) endOrDrainLease(p Policy, c Case, l Lease, why EndReason, detail string) Change {
	switch {
	case l.IsReclaimable():
		l.setEnd(why, Authority, detail)
		return Change{Leases: []Lease{l}}
	case l.State == Draining, l.State == Ended:
		return Change{}
	case l.isSessionless():
		return f.endLease(p, c, l, Session{}, why, endDetails{by: Authority, detail: detail, clean: true})
	}
	return f.startDrain(l, c.Sessions[l.Session], why, Authority, detail)
}

// closeScopeAsForgotten closes a scope until an operator has reconciled it. A quarantined one
// stays so.
func (f Facts) closeScopeAsForgotten(c Case, to ScopeState, action, why string) Change {
	rec := c.Scope
	if rec.State != Quarantined {
		rec.State = to
	}
	if rec.ForgottenAt.IsZero() { // a later time would drop the nodes that have stopped since, and not reported
		rec.ForgottenAt = f.Stamp()
	}
	rec.Reason = joinDetail(rec.Reason, why)
	rec.Forgotten = true
	line := f.newAuditLine(Authority, action, Lease{Scope: rec.Scope, Epoch: rec.Epoch}, why)
	return Change{Scope: &rec, Audit: []Audit{line}}
}

// Witness is a verified receipt that a node presents: the authority
// itself has granted this epoch to it (DESIGN 5.8; FC-108).
type Witness struct {
	Epoch epoch.Epoch
	Node  string
}

// Testify compares a witness with what the store knows of the scope. A grant
// that the store has forgotten closes the scope where the policy wants
// reconciliation, and its epoch is remembered. An epoch that two nodes were
// given is a contradiction: the scope goes to quarantine.
func (f Facts) Testify(p Policy, c Case, w Witness) Change {
	if why := c.describeWitnessConflict(w); why != "" {
		return f.Quarantine(p, c, why)
	}
	if w.Epoch <= c.Scope.Epoch {
		return Change{}
	}
	rec := c.Scope
	rec.Epoch = w.Epoch
	why := fmt.Sprintf("node %s was granted epoch %d, of which the store has no record", w.Node, w.Epoch)
	line := f.newAuditLine(Authority, "grant-forgotten", Lease{Scope: rec.Scope, Node: w.Node, Epoch: w.Epoch}, why)
	ch := Change{Scope: &rec, Audit: []Audit{line}}
	hasMovedOn := f.Elsewhere(rec.Scope) != nil && !f.isAheadOfDomain(rec)
	if p.OnUncleanEnd == FreeAfter || hasMovedOn {
		return ch
	}
	return ch.merge(f.closeScopeAsForgotten(c.Apply(ch), Blocked, "scope-blocked", why+mayStillRun))
}

// describeWitnessConflict says how a witness contradicts a lease of another node, or returns "".
func (c Case) describeWitnessConflict(w Witness) string {
	if c.Scope.State == Quarantined {
		return ""
	}
	for _, l := range c.Leases {
		if l.Epoch == w.Epoch && l.Node != w.Node {
			return fmt.Sprintf("epoch %d was granted to two nodes, %s and %s", w.Epoch, l.Node, w.Node)
		}
	}
	return ""
}
