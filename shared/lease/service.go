package lease

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// A scope that has a reset hook on some node is in service when its last reset has succeeded, and nothing has
// touched it since (DESIGN 3, ScopePolicy 3). Only then is it open. Otherwise an unsettled lease keeps it blocked,
// and any node with the hook resets it.
//
// A holder touches a scope, and so may a person for whom it is set aside: by a claim, a drain or a reservation.

const (
	// markResetDue says that no reset has followed the last touch of the scope. An ended lease has it if nothing
	// else is unknown about it. A keep has it from the job before, and passes it to the next one.
	markResetDue Mark = "reset-due"
	// markTouched says that somebody else may have touched the scope during the lease. A reset under that lease
	// does not count, because it may have begun earlier.
	markTouched Mark = "touched"
)

// hookResult says what the reset hook has done under a lease.
type hookResult int

const (
	hookNotRun hookResult = iota
	hookSucceeded
	hookFailed
)

// isTouchedSinceReset reports whether anything has touched the scope after its last reset, at the end of l.
func (l Lease) isTouchedSinceReset(hook hookResult) bool {
	switch {
	case hook == hookFailed: // the failure closes the scope
		return false
	case hook == hookSucceeded:
		return l.WasTouched()
	case l.State == Granted, l.IsKeep(): // nothing has run under it
		return l.hasMark(markResetDue)
	}
	return true
}

// isResetDueAfter reports whether the end of l takes its scope out of service, although that end is clean.
func (p Policy) isResetDueAfter(c Case, l Lease, why EndReason, how endDetails) bool {
	if p.ResetHook == NoResetHook || !how.clean {
		return false
	}
	isPassedOn := why == HandedOff || why == Continued || why == Converted
	staysClosed := l.Purpose == Reconcile && c.Scope.State != Open
	if isPassedOn || staysClosed || why == ForcedUnreconciled {
		return false
	}
	return l.isTouchedSinceReset(how.hook)
}

// IsResetDue reports whether l has ended cleanly, and keeps its scope closed only until a reset.
func (l Lease) IsResetDue() bool { return l.Unsettled && l.hasMark(markResetDue) }

// EndsTouch reports whether r has just ended a time in which a person had the scope without a lease. A freeze
// is no such time. Neither is a reservation of some units of a pool, or one that a job has used.
func (p Policy) EndsTouch(r reservation.Reservation) bool {
	hasEnded := r.State == reservation.Released || r.State == reservation.Expired
	hasBegun := !r.EndedAt.Before(r.StartsAt)
	if r.Kind == reservation.Drain {
		return hasEnded
	}
	tookWholeScope := r.Kind == reservation.Units && p.Slots() == 1
	return tookWholeScope && hasEnded && hasBegun
}

// WasTouched reports whether a reset follows the end of l, because somebody else may have touched its scope.
func (l Lease) WasTouched() bool { return l.hasMark(markTouched) }

// RequireReset takes a scope with a hook out of service, after a touch that has left no lease. Its holders go on,
// and the reset follows their end. id is a fresh lease id, and why completes "it waits for its reset, because".
func (f Facts) RequireReset(p Policy, c Case, id, why string) Change {
	units := 0
	var marked Change
	for _, l := range c.Leases {
		units += l.Units()
		l.setMark(markResetDue, "")
		l.setMark(markTouched, "")
		marked.Leases = append(marked.Leases, l)
	}
	mayBeGranted := f.EffectiveRecord(p, c.Scope).State == Open && units < p.Slots()
	opensWithoutReset := c.Scope.State == Blocked && !c.Scope.wasGranted()
	if !mayBeGranted && !opensWithoutReset {
		return marked
	}
	closed, _ := f.CloseForMissedReset(p, c.Scope, id, why) // if no epoch is left, no grant follows either
	return closed
}

// checkMayEndTouch refuses to lift a drain while this site owns the scope and may issue no epoch for it.
// The lift could not take the scope out of service then.
func (f Facts) checkMayEndTouch(p Policy, c Case, r reservation.Reservation) *Answer {
	needsReset := r.Kind == reservation.Drain && p.ResetHook != NoResetHook
	if !needsReset || f.CheckOwnedHere(c.Scope.Scope) != nil {
		return nil
	}
	refused := f.CheckSiteMayGrant(c.Scope.Scope.String(), true)
	if refused != nil {
		refused.Detail += "; the drain stays, because no reset could follow it now. Try again later"
	}
	return refused
}

// closeUntilReset blocks an open scope after the end of l.
func (f Facts) closeUntilReset(rec Record, l Lease) Change {
	return f.blockUntilReset(rec, l, "it waits for its reset after "+l.Holder.String())
}

func (f Facts) blockUntilReset(rec Record, l Lease, reason string) Change {
	rec.State, rec.Reason = Blocked, reason
	return Change{Scope: &rec, Audit: []Audit{f.newAuditLine(Authority, auditaction.ResetDue, l, rec.Reason)}}
}

// CloseForMissedReset blocks a scope whose last use has left no lease that waits for a reset. An ended
// lease with the given id stands in for that use, so the scope opens like any other that waits for its reset.
func (f Facts) CloseForMissedReset(p Policy, rec Record, id, why string) (Change, error) {
	rec, err := f.withNextEpoch(p, rec)
	if err != nil {
		return Change{}, err
	}
	l := Lease{
		ID:         id,
		Scope:      rec.Scope,
		Epoch:      rec.Epoch,
		Purpose:    Clean,
		Holder:     Holder{Kind: HolderRun, ID: "reset-due"},
		State:      Ended,
		AcquiredAt: f.Stamp(),
		ClaimBy:    f.Stamp(),
		EndedAt:    f.Stamp(),
		Unsettled:  true,
		Accounted:  true,
	}
	l.setEnd(Released, Authority, why)
	l.setMark(markResetDue, "")
	ch := f.blockUntilReset(rec, l, "it waits for its reset, because "+why)
	ch.Leases = []Lease{l}
	return ch, nil
}

// standsInForTouch reports whether CloseForMissedReset has made l.
func (l Lease) standsInForTouch() bool {
	return l.Session == "" && l.Purpose == Clean && l.IsResetDue()
}

// recordLateResetFailure handles a failed reset that no release has reported. A HealingHook runs again.
func (f Facts) recordLateResetFailure(p Policy, c Case, by string, r ResultRequest) Change {
	mayRetry := p.ResetHook == HealingHook && r.StandInID != "" && f.CheckSiteMayGrant(c.Scope.Scope.String(), true) == nil
	if !mayRetry || r.Epoch > c.Scope.Epoch { // the store has lost that grant, so the next epoch may be taken
		return f.quarantineAfterFailedReset(c, by, r.ResetFailed)
	}
	return f.RequireReset(p, c, r.StandInID, fmt.Sprintf("the reset hook on %s failed: %s", by, r.ResetFailed))
}

// IsQuarantinedByReset reports whether a failed reset is the only known cause of a quarantine, and the hook
// would follow a reopening. Contradicting records and a data loss both set Forgotten.
func (p Policy) IsQuarantinedByReset(r Record) bool {
	return r.State == Quarantined && !r.Forgotten && p.ResetHook != NoResetHook
}

// leavesEffectsToHook reports whether a reopening needs no outcomes, because the reset undoes those effects.
func (p Policy) leavesEffectsToHook(c Case) bool {
	return len(c.Evidence) > 0 && p.IsQuarantinedByReset(c.Scope) && !slices.ContainsFunc(c.Unsettled, Lease.hasSurvivors)
}

// returnToHook lifts a quarantine, and leaves the scope blocked with its evidence. l is the operator's lease.
func (f Facts) returnToHook(p Policy, c Case, l *Lease, by, seen string) Change {
	ch := Change{Audit: []Audit{f.newAuditLine(by, auditaction.ScopeReopened, *l, joinDetail(seen, c.Scope.Reason))}}
	ch = ch.merge(f.endOperatorLease(p, c, l, by))
	return ch.merge(f.closeUntilReset(c.Scope, *l))
}
