package decide

import (
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// quarantineScope closes a scope whose records contradict each other, and rejects the command.
// lease.Validate does not check the change, because the records are invalid before it already.
func (s *txState) quarantineScope(f lease.Facts, a Action, c lease.Case, why string) Result {
	ch := f.Quarantine(lease.Policy{}, c, why)
	s.applyChange(a, ch, c.Apply(ch))
	return Result{
		Answer: lease.Answer{Code: lease.Rejected, Reason: lease.ScopeQuarantined, Detail: why, Epoch: c.Scope.Epoch},
		Defect: fmt.Errorf("scope %s: %s", c.Scope.Scope, why),
	}
}

// applyWitnesses compares the receipts that nodes presented with the records, and applies the
// result.
func (s *txState) applyWitnesses(f lease.Facts, witnesses []Witness) error {
	for _, w := range witnesses {
		a := Action{Scope: w.Scope}
		c := s.buildCase(a)
		ch := f.Testify(s.policyOf(w.Scope), c, w.Witness)
		after, err := lease.Validate(c, ch)
		if err != nil {
			return err
		}
		s.applyChange(a, ch, after)
	}
	return nil
}

// Forget handles a data loss (DESIGN 5.8). It applies the data-loss rule to every scope that the
// store still has, under the raised generation.
func Forget(f lease.Facts, l store.Loaded, policyOf func(scope.Scope) lease.Policy, why string) (store.Changes, error) {
	st := newState(Decider{Policies: policyOf}, l)
	byScope := func(a, b lease.Record) int { return a.Scope.Compare(b.Scope) }
	for _, rec := range slices.SortedFunc(maps.Values(l.Scopes), byScope) {
		a := Action{Scope: rec.Scope}
		c := st.buildCase(a)
		if contradiction := c.Contradiction(); contradiction != "" {
			st.quarantineScope(f, a, c, contradiction)
			continue
		}
		ch := f.Forget(policyOf(rec.Scope), c, why)
		after, err := lease.Validate(c, ch)
		if err != nil {
			return store.Changes{}, fmt.Errorf("forget %s: %w", rec.Scope, err)
		}
		st.applyChange(a, ch, after)
		updated := st.scopeRecord(rec.Scope)
		if updated.Queued > 0 {
			// The waiters keep their positions. Serve the queue at once, so that they learn why they wait.
			updated.DueAt = store.AtOnce()
			st.scopes.put(updated.Scope.ID(), updated)
		}
	}
	return st.collectChanges(), nil
}

// Reclaim makes a lease live again, if it is draining because of a failover.
func Reclaim(s scope.Scope, r lease.Ref) Action {
	return Action{Verb: VerbReclaim, Scope: s, Session: r.Session,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Reclaim(f, p, c, r)
		}}
}

// ReclaimLostGrant stores a lease again, after a failover has lost its grant.
func ReclaimLostGrant(nonce string, held lease.Lease, reservation string) Action {
	return Action{Verb: VerbReclaim, Scope: held.Scope, Session: held.Session, evidence: true, allReservations: reservation != "",
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.ReclaimLostGrant(f, p, c, nonce, held, reservation)
		}}
}
