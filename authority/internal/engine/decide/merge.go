package decide

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/shared/lease"
)

// VerbMerge writes a restriction again after a data loss. Such commands have transactions of their own, which
// serve no queue: a later one may forbid what an earlier one would grant.
const VerbMerge Verb = "merge"

// IsMerge reports whether the commands form a transaction of VerbMerge.
func IsMerge(cmds []Command) bool { return len(cmds) > 0 && cmds[0].Action.Verb == VerbMerge }

// AwaitMerge does nothing. Like every command, it runs only after the merge that is due.
func AwaitMerge() Action {
	return Action{Verb: VerbSettle, queueRule: func(*txState, lease.Facts) lease.Answer { return lease.Answer{Code: lease.Done} }}
}

// MergeRevocation is Revoke for a merge.
func MergeRevocation(r lease.RevokeRequest) Action {
	a := Revoke(r)
	a.Verb = VerbMerge
	return a
}

// Merge applies a fact that this replica knows.
func Merge(fact restriction.Fact, stored restriction.Stored) Action {
	a := newFactAction(VerbMerge, fact)
	a.queueRule = func(s *txState, f lease.Facts) lease.Answer {
		s.queues.awaitMerge = true
		return s.mergeFact(restriction.Merger{Facts: f}, a, fact, stored)
	}
	return a
}

// Import applies a fact of another site. It is refused once this site serves the scope, so a slow replica
// cannot close what has been granted since.
func Import(fact restriction.Fact, stored restriction.Stored) Action {
	a := newFactAction(VerbSettle, fact)
	a.queueRule = func(s *txState, f lease.Facts) lease.Answer {
		if f.Serves(a.Scope) {
			detail := fmt.Sprintf("this site serves %s already", a.Scope)
			return lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: detail}
		}
		return s.mergeFact(restriction.Merger{Facts: f, Imports: true}, a, fact, stored)
	}
	return a
}

func newFactAction(verb Verb, fact restriction.Fact) Action {
	a := Action{Verb: verb, Scope: fact.Scope(), evidence: fact.Block != nil}
	if r := fact.Closure; r != nil {
		a.freeze = freezeIDIfUnscoped(a.Scope, r.ID)
	}
	return a
}

// mergeFact does not call lease.Validate, which rejects a lease that begins as a tombstone. A merge makes no
// holder, and lowers no epoch.
func (s *txState) mergeFact(m restriction.Merger, a Action, fact restriction.Fact, stored restriction.Stored) lease.Answer {
	m.Policy = s.policyOf(a.Scope)
	m.Case = s.buildCase(a)
	ch := m.Merge(fact, stored)
	s.applyChange(a, ch, m.Case.Apply(ch))
	return lease.Answer{Code: lease.Done}
}
