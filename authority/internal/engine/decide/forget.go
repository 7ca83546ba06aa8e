package decide

import (
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// quarantine closes a scope whose records cannot all be true; what was asked
// for is refused. The change is not proved by lease.Validate: it starts from
// records that no rule can have made.
func (s *state) quarantine(f lease.Facts, a Action, c lease.Case, why string) Result {
	ch := f.Quarantine(lease.Policy{}, c, why)
	s.apply(a, ch, c.Apply(ch))
	return Result{
		Answer: lease.Answer{Code: lease.Rejected, Reason: lease.ScopeQuarantined, Detail: why, Epoch: c.Scope.Epoch},
		Defect: fmt.Errorf("scope %s: %s", c.Scope.Scope, why),
	}
}

// checkWitnesses compares what nodes bring along with the records.
func (s *state) checkWitnesses(f lease.Facts, witnesses []Witness) error {
	for _, w := range witnesses {
		a := Action{Scope: w.Scope}
		c := s.caseOf(a)
		ch := f.Testify(s.policy(w.Scope), c, w.Witness)
		after, err := lease.Validate(c, ch)
		if err != nil {
			return err
		}
		s.apply(a, ch, after)
	}
	return nil
}

// Forget is what a cut of the history does to everything that the store still
// has (DESIGN 5.8): the rule of every scope, under the raised generation.
func Forget(f lease.Facts, l store.Loaded, policyOf func(scope.Scope) lease.Policy, why string) (store.Changes, error) {
	st := newState(Desk{Policies: policyOf}, l)
	byScope := func(a, b lease.Record) int { return a.Scope.Compare(b.Scope) }
	for _, rec := range slices.SortedFunc(maps.Values(l.Scopes), byScope) {
		a := Action{Scope: rec.Scope}
		c := st.caseOf(a)
		if contradiction := c.Contradiction(); contradiction != "" {
			st.quarantine(f, a, c, contradiction)
			continue
		}
		ch := f.Forget(policyOf(rec.Scope), c, why)
		after, err := lease.Validate(c, ch)
		if err != nil {
			return store.Changes{}, fmt.Errorf("forget %s: %w", rec.Scope, err)
		}
		st.apply(a, ch, after)
		if rec := st.record(rec.Scope); rec.Queued > 0 { // they keep their places, and are told why they wait
			rec.DueAt = store.AtOnce()
			st.scopes.put(rec.Scope.ID(), rec)
		}
	}
	return st.changes(), nil
}
