package lease

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/domain"
)

// A scope that has a reset hook on some node is granted only after a successful reset (DESIGN 3, ScopePolicy 3).
// A use that no reset has followed ends as unsettled, like an unclean end. So the scope is blocked, and any node
// with the hook resets it.

// markResetDue says that no reset has followed the last use of the scope. An ended lease has it if nothing else
// is unknown about it. A keep has it from the job before, and passes it to the next one.
const markResetDue Mark = "reset-due"

// ActionResetDue is the audit action of a scope that is closed only until its reset hook has run.
const ActionResetDue = "reset-due"

// IsResetDue reports whether l has ended cleanly, and keeps its scope closed only until a reset.
func (l Lease) IsResetDue() bool { return l.Unsettled && l.hasMark(markResetDue) }

// isResetDueAfter reports whether the end of l leaves its scope to the reset hook, although that end is clean.
func (p Policy) isResetDueAfter(c Case, l Lease, why EndReason, how endDetails) bool {
	isPassedOn := why == HandedOff || why == Continued || why == Converted
	switch {
	case p.ResetHook == NoResetHook, !how.clean, how.hookRan:
		return false
	case isPassedOn, why == ForcedUnreconciled:
		return false
	case l.Purpose == Reconcile: // it has reopened the scope
		return c.Scope.State == Open
	case l.State == Granted, l.IsKeep(): // nothing has run under it
		return l.hasMark(markResetDue)
	}
	return true
}

// closeUntilReset blocks an open scope after the end of l.
func (f Facts) closeUntilReset(rec Record, l Lease) Change {
	return f.blockUntilReset(rec, l, "it waits for its reset after "+l.Holder.String())
}

func (f Facts) blockUntilReset(rec Record, l Lease, reason string) Change {
	rec.State, rec.Reason = Blocked, reason
	return Change{Scope: &rec, Audit: []Audit{f.newAuditLine(Authority, ActionResetDue, l, rec.Reason)}}
}

// postponeReset takes closeUntilReset out of a release that is to make a keep. A reset would end that keep.
func postponeReset(release Change, l Lease) Change {
	l.Unsettled = false
	l.Marks = l.Marks.without(markResetDue)
	rec := *release.Scope
	rec.State, rec.Reason = Open, ""
	release.Audit = filter(release.Audit, func(line Audit) bool { return line.Action != ActionResetDue })
	return release.merge(Change{Scope: &rec, Leases: []Lease{l}})
}

// MayLackResetSinceTakeover reports whether the last use of a scope may have been at the site that this one has
// replaced. An operator who opens the whole domain does not say that each device was reset.
func (f Facts) MayLackResetSinceTakeover(r Record) bool {
	d := f.domainOf(r.Scope)
	if d == nil || !f.Serves(r.Scope) {
		return false
	}
	isOpenedAfterTakeover := d.Last.Action == domain.TakenOver && d.Unseen == 0
	return isOpenedAfterTakeover && r.Epoch.Generation() < d.Last.Generation
}

// LeavesUnitsWithoutReset reports whether l has passed its scope on without a reset, and the next lease has not
// taken all of its units. next is zero if no lease has followed.
func (l Lease) LeavesUnitsWithoutReset(next Lease) bool {
	passesDueResetOn := l.EndReason == Continued && next.hasMark(markResetDue)
	skipsReset := l.EndReason == HandedOff || passesDueResetOn
	isLeft := func(slot int) bool { return !slices.Contains(next.Slots, slot) }
	return skipsReset && slices.ContainsFunc(l.Slots, isLeft)
}

// CloseForMissedReset blocks an open scope whose last use has left no lease that waits for a reset. An ended
// lease with the given id stands in for that use, so the scope opens like any other that waits for its reset.
func (f Facts) CloseForMissedReset(p Policy, rec Record, id, why string) (Change, error) {
	rec, err := f.withNextEpoch(p, rec)
	if err != nil {
		return Change{}, err
	}
	l := Lease{
		ID: id, Scope: rec.Scope, Epoch: rec.Epoch, Purpose: Clean, Holder: Holder{Kind: HolderRun, ID: ActionResetDue},
		State: Ended, AcquiredAt: f.Stamp(), ClaimBy: f.Stamp(), EndedAt: f.Stamp(), Unsettled: true, Accounted: true,
	}
	l.setEnd(Released, Authority, why)
	l.setMark(markResetDue, "")
	ch := f.blockUntilReset(rec, l, "it waits for its reset, because "+why)
	ch.Leases = []Lease{l}
	return ch, nil
}

// WaitsOnlyForReset reports whether a reset is all that the unsettled leases of a scope need.
func WaitsOnlyForReset(unsettled []Lease) bool {
	isOtherObstacle := func(l Lease) bool { return !l.IsResetDue() && !l.hasOnlyFailedReset() }
	return len(unsettled) > 0 && !slices.ContainsFunc(unsettled, isOtherObstacle)
}

// hasOnlyFailedReset reports whether l was released cleanly, except that its reset has failed.
func (l Lease) hasOnlyFailedReset() bool {
	isCleanRelease := l.EndReason == Released && l.Accounted && l.Unknown == 0
	return isCleanRelease && l.ResetFailure() != "" && !l.hasSurvivors()
}

// OpenWithoutHook opens a scope that only waits for a reset, once no node has a hook for it.
func OpenWithoutHook(f Facts, p Policy, c Case) (Change, Answer) {
	if !f.waitsForMissingHook(p, c) {
		return Change{}, Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: "the scope does not wait for a hook that is gone"}
	}
	c.Scope.Reason = "" // the audit line would repeat that it waits
	ch := f.openScope(c, Authority, "scope-reopened", "no node has a reset hook for it any more")
	return ch, Answer{Code: Done, Epoch: c.Scope.Epoch}
}

func (f Facts) waitsForMissingHook(p Policy, c Case) bool {
	if p.ResetHook != NoResetHook || c.Scope.State != Blocked {
		return false
	}
	isTaken := slices.ContainsFunc(c.Leases, func(l Lease) bool { return l.Purpose != Work })
	needsCheck := c.Scope.Forgotten || len(c.Evidence) > 0 || f.mayBeUncheckedSinceTakeover(p, c.Scope, Lease{})
	return WaitsOnlyForReset(c.Unsettled) && !isTaken && !needsCheck
}
