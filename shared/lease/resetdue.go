package lease

import "slices"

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
	rec.State, rec.Reason = Blocked, "it waits for its reset after "+l.Holder.String()
	return Change{Scope: &rec, Audit: []Audit{f.newAuditLine(Authority, ActionResetDue, l, rec.Reason)}}
}

// postponeReset takes closeUntilReset out of a release that is to make a keep. A reset would end that keep.
func postponeReset(release Change, l Lease) Change {
	l.Unsettled, l.Marks = false, l.Marks.without(markResetDue)
	rec := *release.Scope
	rec.State, rec.Reason = Open, ""
	release.Audit = filter(release.Audit, func(line Audit) bool { return line.Action != ActionResetDue })
	return release.merge(Change{Scope: &rec, Leases: []Lease{l}})
}

// OpenWithoutHook opens a scope that only waits for a reset, once no node has a hook for it.
func OpenWithoutHook(f Facts, p Policy, c Case) (Change, Answer) {
	isOtherObstacle := func(l Lease) bool { return !l.IsResetDue() }
	waitsOnlyForReset := len(c.Unsettled) > 0 && !slices.ContainsFunc(c.Unsettled, isOtherObstacle) && len(c.Evidence) == 0
	isTaken := slices.ContainsFunc(c.Leases, func(l Lease) bool { return l.Purpose != Work })
	switch {
	case p.ResetHook != NoResetHook, !waitsOnlyForReset, isTaken:
	case c.Scope.State != Blocked, c.Scope.Forgotten, f.mayBeUncheckedSinceTakeover(p, c.Scope, Lease{}):
	default:
		return f.openScope(c, Authority, "scope-reopened", "no node has a reset hook for it any more"), Answer{Code: Done, Epoch: c.Scope.Epoch}
	}
	return Change{}, Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: "the scope does not wait for a hook that is gone"}
}
