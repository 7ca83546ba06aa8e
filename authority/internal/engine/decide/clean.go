package decide

import (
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

// parkReason returns the reason for which w is parked. It differs from that of the
// refusal when the scope opens by itself after a reset.
func (s *txState) parkReason(f lease.Facts, w waitqueue.Waiter, refusal lease.Answer) lease.Reason {
	if s.isBlockedOnlyByReset(f, w, refusal) {
		return lease.ScopeCleaning
	}
	return refusal.Reason
}

// isBlockedOnlyByReset reports whether w is refused only for as long as a reset takes.
func (s *txState) isBlockedOnlyByReset(f lease.Facts, w waitqueue.Waiter, refusal lease.Answer) bool {
	return refusal.Reason == lease.ScopeBlocked && s.opensWithoutOperator(f, w)
}

// opensWithoutOperator reports whether every scope that is closed to w opens without an operator:
// after its reset hook, or at the time of a reservation. A request that can wait at
// all can wait for that.
func (s *txState) opensWithoutOperator(f lease.Facts, w waitqueue.Waiter) bool {
	return !slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool {
		rec := s.scopeRecord(a.Scope)
		unseen := f.Seen(s.policyOf(a.Scope), rec).State != rec.State // no hook is woken for it
		return s.isDrainedOrFrozen(f, a) || unseen || rec.State == lease.Quarantined || (rec.State == lease.Blocked && s.policyOf(a.Scope).OnUncleanEnd != lease.CleanAfter)
	})
}
