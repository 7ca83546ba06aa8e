package lease

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// LostLease is what a node reports, after a data loss, about a lease
// under which it has effects without an outcome, or whose job was interrupted.
type LostLease struct {
	Node  string
	Lease string
	Epoch epoch.Epoch
	Left  []effect.Effect

	// Interrupted says that the job did not end by itself. Such a report has no effects: they come in another one.
	Interrupted bool
	IsJob       bool // as in Quiescence
}

// RestoreLease records a lease that the store has lost, as one that ended uncleanly. As with any
// other such lease, what it left behind keeps the scope closed, and its node accounts for it
// (DESIGN 5.9). For a lease that the store still has, it changes nothing. The exception is one that was
// stored for its interruption alone, which gets its effects.
func RestoreLease(f Facts, p Policy, c Case, r LostLease) (Change, Answer) {
	if !c.Scope.Forgotten {
		return Change{}, Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: "nothing of the scope was forgotten"}
	}
	if r.Interrupted {
		return f.restoreInterruptedLease(p, c, r)
	}
	for _, known := range [][]Lease{c.Leases, c.Unsettled} {
		for _, l := range known {
			lacksEffects := l.isRestored() && l.IsOnlyInterrupted() // the report of its interruption has come first
			switch {
			case l.ID == r.Lease && l.Node == r.Node && lacksEffects:
				return f.storeRestoredLease(c, l, r.Left)
			case l.ID == r.Lease:
				return Change{}, Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: "the lease was not forgotten"}
			case l.Epoch == r.Epoch:
				why := fmt.Sprintf("epoch %d was granted twice, to lease %s and to lease %s of node %s", r.Epoch, l.ID, r.Lease, r.Node)
				return f.Quarantine(p, c, why), Answer{Code: Rejected, Reason: ScopeQuarantined, Detail: why}
			}
		}
	}
	return f.storeRestoredLease(c, f.newRestoredLease(c, r), r.Left)
}

// restoreInterruptedLease is RestoreLease for a job that did not end by itself. Its remote work may go on,
// although its node has named no effect.
func (f Facts) restoreInterruptedLease(p Policy, c Case, r LostLease) (Change, Answer) {
	l := f.newRestoredLease(c, r)
	l.noteInterruption(p, Quiescence{Interrupted: true, IsJob: r.IsJob})
	isSame := func(known Lease) bool { return known.ID == l.ID || known.Epoch == l.Epoch }
	isKnown := slices.ContainsFunc(c.Leases, isSame) || slices.ContainsFunc(c.Unsettled, isSame)
	mayBeErased := f.predatesDataLoss(Record{Scope: l.Scope, Epoch: l.Epoch}) || f.isOfFormerDomainGeneration(l)
	// A later epoch from before the data loss shows that the scope had been granted again.
	hasSuccessor := p.RunsOneJobAtATime() && c.Scope.Epoch > l.Epoch && f.predatesDataLoss(c.Scope)
	if isKnown || !mayBeErased || hasSuccessor || !f.blocksAsInterrupted(p, c.Scope, l) {
		return Change{}, Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: "the interruption of lease " + l.ID + " changes nothing"}
	}
	return f.storeRestoredLease(c, l, nil)
}

// isOfFormerDomainGeneration reports whether the domain of l no longer grants in the generation of l. A handover that
// a data loss has erased can have put that generation above the one of the loss.
func (f Facts) isOfFormerDomainGeneration(l Lease) bool {
	if f.Domains == nil {
		return false
	}
	return !f.Serves(l.Scope) || l.Epoch.Generation() < f.GenerationOf(l.Scope)
}

func (f Facts) newRestoredLease(c Case, r LostLease) Lease {
	return Lease{
		ID:         r.Lease,
		Scope:      c.Scope.Scope,
		Node:       r.Node,
		Epoch:      r.Epoch,
		Purpose:    Work,
		State:      Ended,
		AcquiredAt: f.Stamp(),
		ClaimBy:    f.Stamp(),
		EndedAt:    f.Stamp(),
		EndReason:  HistoryWasCut,
		EndedBy:    Authority,
		EndDetail:  "the database had lost it, its node has not",
		Unsettled:  true,
		Accounted:  true,
	}
}

// storeRestoredLease returns the change that stores l, with the effects that have no outcome.
func (f Facts) storeRestoredLease(c Case, l Lease, left []effect.Effect) (Change, Answer) {
	l.Unknown = len(left)
	rec := c.Scope
	rec.Epoch = max(rec.Epoch, l.Epoch)
	reason := fmt.Sprintf("effects with an unknown outcome: %d", l.Unknown)
	if l.hasMark(markInterrupted) {
		reason = joinDetail(reason, "its job was interrupted")
	}
	line := f.newAuditLine("node "+l.Node, auditaction.LeaseRestored, l, reason)
	ch := Change{Scope: &rec, Leases: []Lease{l}, Evidence: f.evidenceFromEffects(l, left), Audit: []Audit{line}}
	return ch, Answer{Code: Done, Lease: &l, Epoch: rec.Epoch}
}

// isRestored reports whether l can have been made by RestoreLease.
func (l Lease) isRestored() bool {
	endedByDataLoss := l.State == Ended && l.EndReason == HistoryWasCut
	lacksGrantDetails := l.Session == "" && l.Units() == 0
	return endedByDataLoss && l.Unsettled && lacksGrantDetails
}

// ReopenAfterDataLoss opens a scope that a data loss has closed, without an operator. Call it when every
// node has reported since the data loss that rec records. A reclaimed lease does not keep it closed.
//
// If a job was interrupted, the scope stays blocked for that alone. The answer is Done in both cases.
func ReopenAfterDataLoss(f Facts, p Policy, c Case, rec Record) (Change, Answer) {
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	isSameLoss := c.Scope.State == Blocked && c.Scope.Forgotten && c.Scope.ForgottenAt.Equal(rec.ForgottenAt)
	hasNewReceipt := c.Scope.Epoch != rec.Epoch // its node may not have reported
	reportsAreCurrent := isSameLoss && !hasNewReceipt
	if !reportsAreCurrent || f.hasFormerHolders(p, c) || p.needsResetAfterDataLoss(c.Scope) {
		return ch, Answer{Code: Busy, Epoch: c.Scope.Epoch, Detail: "the scope is not free of what former holders left"}
	}
	if f.AwaitsOperator(c.Scope) {
		return ch, Answer{Code: Busy, Epoch: c.Scope.Epoch, Detail: awaitsOperatorDetail}
	}
	if f.mayBeUncheckedSinceTakeover(p, c.Scope, Lease{}) {
		return ch, Answer{Code: Busy, Epoch: c.Scope.Epoch, Detail: "its domain has not been opened since the takeover"}
	}
	if len(c.Unsettled) > 0 {
		return ch.merge(f.blockForInterruptions(p, c)), Answer{Code: Done, Epoch: c.Scope.Epoch}
	}
	opened := f.openScope(c, Authority, auditaction.ScopeReopened, allHaveReported)
	return ch.merge(opened), Answer{Code: Done, Epoch: c.Scope.Epoch}
}

// allHaveReported begins the audit line that ends the wait for the nodes.
const allHaveReported = "every node has reported or was removed, and no effect is without an outcome"

// leavesOnlyInterruption reports whether the unsettled lease l blocks the scope r as without a data loss, once the
// nodes have reported. A data loss does not undo a claim or a check that has stopped an earlier time.
func (f Facts) leavesOnlyInterruption(p Policy, r Record, l Lease) bool {
	wasTimeStopped := l.IsReopenScheduled() && !l.isBlockUnclaimed(r)
	if wasTimeStopped || f.mayBeUsedAtOtherSite(p, r, []Lease{l}) {
		return false
	}
	return l.IsOnlyInterrupted() && f.blocksAsInterrupted(p, r, l)
}

// blockForInterruptions turns the block by a data loss into one by the unsettled leases, which must leave only an
// interruption. It is timed if the policy allows that. A lease whose time had begun gets the whole time again.
func (f Facts) blockForInterruptions(p Policy, c Case) Change {
	const why = allHaveReported + ", but a job was interrupted"
	rec := c.Scope
	rec.Forgotten = false
	rec.ForgottenAt = time.Time{}
	ch := Change{Scope: &rec}
	for _, l := range c.Unsettled {
		lines := []Audit{f.newAuditLine(Authority, auditaction.ReopenCancelled, l, why+", so the scope needs a check")}
		if p.AllowsTimedBlocks() && !l.Confirm {
			l.recordBlockEpoch(p, rec)
			lines = f.beginTime(&l, p.ReopenAfter, why)
		}
		lines[0].Reason = joinDetail(lines[0].Reason, mayBeLost)
		ch.Audit = append(ch.Audit, lines...)
		ch.Leases = append(ch.Leases, l)
	}
	rec.Reason = formatBlockReason(c.Unsettled[0], Quiescence{})
	return ch
}

// needsResetAfterDataLoss reports whether only a reset opens the scope after a data loss. A scope without an
// epoch needs none: the receipt of a lost grant would have given it one.
func (p Policy) needsResetAfterDataLoss(r Record) bool {
	return p.OnUncleanEnd == CleanAfter && r.wasGranted()
}

// wasGranted reports whether the scope has had an epoch.
func (r Record) wasGranted() bool { return r.Epoch != 0 }

// hasFormerHolders reports whether a closed scope has a lease or evidence besides those of reclaimed leases,
// and of leases that leave only an interruption.
func (f Facts) hasFormerHolders(p Policy, c Case) bool {
	needsNoCheck := map[string]bool{}
	for _, l := range c.Leases {
		isRunningWork := l.State == Live && l.Purpose == Work && !l.isSessionless()
		isReclaimed := isRunningWork && l.Epoch.Generation() != f.GenerationOf(l.Scope)
		if !isReclaimed {
			return true
		}
		needsNoCheck[l.ID] = true
	}
	for _, l := range c.Unsettled {
		if !f.leavesOnlyInterruption(p, c.Scope, l) {
			return true
		}
		needsNoCheck[l.ID] = true // its node has seen each outcome, although the store may have lost some
	}
	isOfFormerHolder := func(e Evidence) bool { return !needsNoCheck[e.Effect.Lease] }
	return slices.ContainsFunc(c.Evidence, isOfFormerHolder)
}

// reportsTimeout is how long after the expiry pause the reports of all nodes are still expected.
const reportsTimeout = 30 * time.Second

// ReopensBy returns until when a scope that a data loss has closed is expected to reopen by itself. It
// reports false for any other scope, and after that time: then it needs an operator, or a node that is away.
func (f Facts) ReopensBy(p Policy, r Record) (time.Time, bool) {
	longest := max(f.MaxTTL, f.Pause.Longest) + f.scopeLockDelay(p) + reportsTimeout
	by := r.ForgottenAt.Add(longest)
	if f.AwaitsOperator(r) {
		return by, false
	}
	if d := f.DataLoss; d != nil && by.Before(d.EndedAt.Add(reportsTimeout)) {
		by = d.EndedAt.Add(reportsTimeout)
	}
	isClosedByDataLoss := r.State == Blocked && r.Forgotten
	return by, isClosedByDataLoss && f.isDeadlinePending(by, longest) && !f.mayBeUncheckedSinceTakeover(p, r, Lease{})
}

// mayBeLost ends the audit line that reopens a scope after a data loss.
const mayBeLost = "recent freezes may be lost, and so may ordinals that no node reports again"

// mayStillRun follows the cause of a data loss in the reason of a scope.
const mayStillRun = ", so work that the database has forgotten may still be running"

// Forget applies a data loss of the store to one scope (DESIGN 5.8). Every earlier lease drains, because
// the lost history may have replaced its holder. Unless the policy is free, the scope closes too, because
// a holder without a record may have acted. A scope that was never granted is left to CloseUnseen, and a
// store may leave each idle scope to it (DataLoss.Generation).
// Facts.Generation must have been raised already.
func (f Facts) Forget(p Policy, c Case, why string) Change {
	ch := c.changeEach(c.Leases, func(c Case, l Lease, _ Session) Change { return f.forgetLease(p, c, l, why) })
	isUnseen := !c.Scope.wasGranted() && !c.Scope.Forgotten
	if p.OnUncleanEnd == FreeAfter || isUnseen {
		return ch
	}
	if c.Scope.Forgotten { // a further data loss: nodes that have reported must report again
		rec := c.Scope
		rec.ForgottenAt = f.Stamp()
		return ch.merge(Change{Scope: &rec})
	}
	return ch.merge(f.closeScopeAsForgotten(c.Apply(ch), Blocked, auditaction.DataLoss, why+mayStillRun))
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

// RecordWitness compares a witness with what the store knows of the scope, and returns the change
// that follows. The change is empty if they agree. A grant that the store has lost raises the epoch,
// and closes the scope if the policy wants reconciliation. An epoch that two nodes were given is a
// contradiction, so the scope goes to quarantine.
func (f Facts) RecordWitness(p Policy, c Case, w Witness) Change {
	if why := c.describeWitnessConflict(w); why != "" {
		return f.Quarantine(p, c, why)
	}
	if w.Epoch <= c.Scope.Epoch {
		return Change{}
	}
	rec := c.Scope
	rec.Epoch = w.Epoch
	why := fmt.Sprintf("node %s was granted epoch %d, of which the store has no record", w.Node, w.Epoch)
	line := f.newAuditLine(Authority, auditaction.GrantForgotten, Lease{Scope: rec.Scope, Node: w.Node, Epoch: w.Epoch}, why)
	ch := Change{Scope: &rec, Audit: []Audit{line}}
	hasMovedOn := f.CheckOwnedHere(rec.Scope) != nil && !f.isAheadOfDomain(rec)
	if p.OnUncleanEnd == FreeAfter || hasMovedOn {
		return ch
	}
	return ch.merge(f.closeScopeAsForgotten(c.Apply(ch), Blocked, auditaction.ScopeBlocked, why+mayStillRun))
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

// Contradiction says how the records of a scope contradict each other, or returns "". Examples are a
// scope whose epoch is below that of its lease, and two owners of one slot. No rule of this package makes
// such records, but a store that was put together from two histories can have them.
func (c Case) Contradiction() string {
	if c.Scope.State == Quarantined {
		return "" // it was found before
	}
	if err := checkOneOwnerPerSlot(c.Leases); err != nil {
		return err.Error()
	}
	seen := make(map[epoch.Epoch]string, len(c.Leases))
	for _, l := range c.Leases {
		if l.Epoch > c.Scope.Epoch {
			return fmt.Sprintf("lease %s has epoch %d, which is above epoch %d of its scope", l.ID, l.Epoch, c.Scope.Epoch)
		}
		if other, twice := seen[l.Epoch]; twice {
			return fmt.Sprintf("leases %s and %s have the same epoch %d", other, l.ID, l.Epoch)
		}
		seen[l.Epoch] = l.ID
	}
	return ""
}

// Quarantine closes a scope whose records contradict each other: its leases
// end early and only an operator with the right to administer may reconcile it. Its
// epoch is put above every one that was seen.
func (f Facts) Quarantine(p Policy, c Case, why string) Change {
	rec := c.Scope
	for _, l := range c.Leases {
		rec.Epoch = max(rec.Epoch, l.Epoch)
	}
	ch := Change{Scope: &rec}
	end := func(c Case, l Lease, _ Session) Change { return f.endOrDrainLease(p, c, l, DoublyOwned, why) }
	ch = ch.merge(c.Apply(ch).changeEach(c.Leases, end))
	return ch.merge(f.closeScopeAsForgotten(c.Apply(ch), Quarantined, auditaction.ScopeQuarantined, why))
}
