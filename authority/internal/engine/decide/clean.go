package decide

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// VerbCleaned is the report of a session that it has run a reset hook.
const VerbCleaned Verb = "cleaned"

// Cleaned ends a lease under which the reset hook has run.
func Cleaned(s scope.Scope, r lease.CleanedRequest) Action {
	return Action{Verb: VerbCleaned, Scope: s, Session: r.Session, evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Cleaned(f, p, c, r)
		}}
}

// Cleaning is the reason of a waiter that is parked until a reset hook has run.
const Cleaning = string(lease.ScopeCleaning)

// parkReason returns the reason for which w is parked. It differs from the refusal's
// reason when the scope opens by itself, after a reset or a data loss.
func (s *txState) parkReason(f lease.Facts, w waitqueue.Waiter, refusal lease.Answer) lease.Reason {
	if s.isBlockedOnlyByReset(f, w, refusal) {
		return lease.ScopeCleaning
	}
	if refusal.Reason != lease.ScopeBlocked || !s.opensWithoutOperator(f, w) {
		return refusal.Reason
	}
	for _, a := range w.Asks { // the reason changes when the reports are overdue
		if by, expected := f.ReopensBy(s.policyOf(a.Scope), s.scopeRecord(a.Scope)); expected {
			s.scheduleQueueCheck(a.Scope, by)
		}
	}
	return lease.HistoryCut
}

// isBlockedOnlyByReset reports whether w is refused only for as long as a reset takes.
func (s *txState) isBlockedOnlyByReset(f lease.Facts, w waitqueue.Waiter, refusal lease.Answer) bool {
	if refusal.Reason != lease.ScopeBlocked || !s.opensWithoutOperator(f, w) {
		return false
	}
	return !slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool { return s.isBlockedWithoutHook(a.Scope) })
}

// describeResetWait says why a locked scope is blocked until its reset, and what that reset is doing.
func (s *txState) describeResetWait(sc scope.Scope) string {
	reason := s.scopeRecord(sc).Reason
	held := s.leasesOf(s.scopeID(sc))
	switch {
	case len(held) == 0:
		return reason
	case held[0].Purpose == lease.Clean:
		return reason + "; node " + held[0].Node + " is resetting it"
	case len(held) == 1:
		return fmt.Sprintf("%s; no reset begins while %s holds it", reason, held[0].Holder)
	}
	return fmt.Sprintf("%s; no reset begins while %s and %d more hold it", reason, held[0].Holder, len(held)-1)
}

// describeDeviceReset names a device that w could have after its reset hook has run. It is empty if there is none.
func (s *txState) describeDeviceReset(f lease.Facts, w waitqueue.Waiter) string {
	for _, ask := range s.asksThatCouldServe(w) {
		if !s.opensWithoutOperator(f, waitqueue.Waiter{Asks: []waitqueue.Ask{ask}}) || s.isBlockedWithoutHook(ask.Scope) {
			continue
		}
		if s.scopeRecord(ask.Scope).State == lease.Blocked {
			return ask.Scope.String() + " is reset first: " + s.describeResetWait(ask.Scope)
		}
		if held := s.leasesOf(s.scopeID(ask.Scope)); len(held) > 0 && held[0].Purpose == lease.Clean {
			return "node " + held[0].Node + " is checking the health of " + ask.Scope.String()
		}
	}
	return ""
}

// isBlockedWithoutHook reports whether a scope is blocked, and no reset hook may open it.
func (s *txState) isBlockedWithoutHook(sc scope.Scope) bool {
	return s.scopeRecord(sc).State == lease.Blocked && s.policyOf(sc).OnUncleanEnd != lease.CleanAfter
}

// opensWithoutOperator reports whether every scope that is closed to w opens without an operator:
// after its reset hook, at the time of a reservation, or with the reports after a data loss. A request
// that can wait at all can wait for that.
func (s *txState) opensWithoutOperator(f lease.Facts, w waitqueue.Waiter) bool {
	return !slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool {
		return s.needsOperatorToOpen(f, a)
	})
}

// needsOperatorToOpen reports whether the scope of a is closed to it until an operator acts.
func (s *txState) needsOperatorToOpen(f lease.Facts, a waitqueue.Ask) bool {
	rec := s.scopeRecord(a.Scope)
	policy := s.policyOf(a.Scope)
	if f.AwaitsOperator(rec) || rec.State == lease.Quarantined {
		return true
	}
	if s.isDrainedOrFrozen(f, a) {
		return true
	}
	isClosedWithoutRecord := f.Seen(policy, rec).State != rec.State // no hook is woken for it
	if isClosedWithoutRecord {
		return true
	}
	_, expectsReports := f.ReopensBy(policy, rec)
	return s.isBlockedWithoutHook(a.Scope) && !expectsReports
}

// OpenWithoutHook opens a scope that waits for a reset hook which no node has any more.
func OpenWithoutHook(s scope.Scope) Action {
	return Action{Verb: VerbSettle, Scope: s, evidence: true, rule: lease.OpenWithoutHook}
}
