package decide

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Reopen claims a closed scope for an operator, records the outcomes of its effects and reopens
// it. It does all of this or nothing.
func Reopen(sc scope.Scope, r lease.ReopenRequest) Action {
	return Action{Verb: VerbResolve, Scope: sc, evidence: true,
		queueRule: func(s *txState, f lease.Facts) lease.Answer {
			if refusal, ok := lease.MayReopen(f, s.policyOf(sc), s.buildCase(Action{Scope: sc}), r); !ok {
				return refusal
			}
			step := s.runScopeRule(f, Reconcile(sc, r.Claim()))
			if step.Answer.Code == lease.Acquired {
				step = s.runScopeRule(f, Resolve(sc, r.Resolution()))
			}
			s.defect = step.Defect
			return step.Answer
		}}
}
