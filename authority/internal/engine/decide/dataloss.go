package decide

import (
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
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
		ch := f.RecordWitness(s.policyOf(w.Scope), c, w.Witness)
		after, err := lease.Validate(c, ch)
		if err != nil {
			return err
		}
		s.applyChange(a, ch, after)
	}
	return nil
}

// Forget handles a data loss (DESIGN 5.8). It applies the data-loss rule to every scope that the
// store has loaded, under the raised generation.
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
	return Action{
		Verb:    VerbReclaim,
		Scope:   s,
		Session: r.Session,
		rule:    bind(lease.Reclaim, r),
	}
}

// ReclaimLostGrant stores a lease again, after a failover has lost its grant.
func ReclaimLostGrant(nonce string, held lease.Lease, reservation string) Action {
	return Action{
		Verb:            VerbReclaim,
		Scope:           held.Scope,
		Session:         held.Session,
		evidence:        true,
		allReservations: reservation != "",
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.ReclaimLostGrant(f, p, c, nonce, held, reservation)
		},
	}
}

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
	a.mergesOrdinal = fact.Ordinal != nil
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
	if fact.Session != nil {
		a.Session = fact.Session.ID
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

// mergesOnlyOrdinals reports whether a transaction leaves idle scopes idle. A replica merges thousands of
// ordinals after a data loss, and that neither grants nor opens a scope.
func mergesOnlyOrdinals(cmds []Command) bool {
	doesMore := func(c Command) bool { return !c.Action.mergesOrdinal }
	return len(cmds) > 0 && !slices.ContainsFunc(cmds, doesMore)
}

// closeUnseenScopes closes the locked scopes that the lost part of the history may have granted, before any
// rule sees them.
func (s *txState) closeUnseenScopes(f lease.Facts) {
	if f.DataLoss == nil {
		return
	}
	var closings []lease.Change
	for _, rec := range s.loaded.Scopes {
		if device.IsQueue(rec.Scope) { // nobody holds it
			continue
		}
		if ch := f.CloseUnseen(s.policyOf(rec.Scope), rec); ch.Scope != nil {
			closings = append(closings, ch)
		}
	}
	slices.SortFunc(closings, func(a, b lease.Change) int { return a.Scope.Scope.Compare(b.Scope.Scope) })
	for _, ch := range closings {
		s.applyChange(Action{Scope: ch.Scope.Scope}, ch, lease.Case{Scope: *ch.Scope})
	}
}

// EffectiveRecord returns a record as the next transaction would see it. A takeover closes a scope without
// changing its row (S10), and a data loss closes an idle one only with that transaction.
func EffectiveRecord(f lease.Facts, p lease.Policy, rec lease.Record) lease.Record {
	if closed := f.CloseUnseen(p, rec).Scope; closed != nil && !device.IsQueue(rec.Scope) {
		rec = *closed
	}
	return f.EffectiveRecord(p, rec)
}
