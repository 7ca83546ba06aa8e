package decide

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// A handover waits for the holders of its domain, so it must not hold back what they ask for (S7).

// NeedsDuringHandover is Needs with the leases of every operation that asks for something.
func NeedsDuringHandover(cmds []Command) store.Batch {
	cmds = slices.Clone(cmds)
	for i := range cmds {
		cmds[i].Action.lineage = cmds[i].Action.operation
	}
	return Needs(cmds)
}

func isBeingHandedOver(m *domain.Map, sc scope.Scope) bool {
	return m.Of(sc.String()).Handover.To != ""
}

// delaysHandover reports whether the operation holds or keeps a scope that is being handed over.
func (s *txState) delaysHandover(f lease.Facts, o operation) bool {
	return f.Domains.HandsOver() && slices.ContainsFunc(s.lineageLeases(), func(l lease.Lease) bool {
		return o.holds(l) && isBeingHandedOver(f.Domains, l.Scope)
	})
}

// promoteIfFinishing puts a new request before those that a handover holds back, if the handover waits
// for its operation.
func (s *txState) promoteIfFinishing(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	if !f.Domains.HandsOver() || !s.delaysHandover(f, operationOf(w)) {
		return w
	}
	return s.markFinishing(w)
}

func (s *txState) markFinishing(w waitqueue.Waiter) waitqueue.Waiter {
	w.Finishing = true
	return w.Prioritize(w.Priority, s.decider.Aging)
}

// PromoteFinishing returns the commands that promote the waiting requests for which a handover waits.
// There are two kinds: requests that were queued before the handover began, and requests of an operation
// outside the domain that holds a scope for which a holder inside waits.
//
// waiting and held are the results of store.Queues.Ring. underKeys are requests that may belong to
// the execution of an idempotency key for which the handover waits.
func PromoteFinishing(
	m *domain.Map, devices *inventory.Inventory, waiting, underKeys []waitqueue.Waiter, held []lease.Lease,
) (out []Command) {
	isInHandover := func(sc scope.Scope) bool { return isBeingHandedOver(m, sc) }
	heldBack := map[string]bool{}
	for _, w := range underKeys {
		heldBack[w.ID] = slices.ContainsFunc(devices.ListAwaitedScopes(w), isInHandover)
	}
	waiting = slices.Concat(waiting, underKeys)
	byLineage := map[string][]lease.Lease{}
	for _, l := range held {
		byLineage[l.Lineage] = append(byLineage[l.Lineage], l)
	}
	wanted := map[scope.Scope]bool{} // by the requests that were found so far
	isWanted := func(sc scope.Scope) bool { return wanted[sc] }
	isAwaited := func(w waitqueue.Waiter) bool {
		blocks := func(l lease.Lease) bool {
			return operationOf(w).holds(l) && (wanted[l.Scope] || isBeingHandedOver(m, l.Scope))
		}
		hasBlockingLease := func(lineage string) bool { return slices.ContainsFunc(byLineage[lineage], blocks) }
		isPromoted := w.Continues || w.Finishing
		goesFirst := isPromoted && slices.ContainsFunc(devices.ListAwaitedScopes(w), isWanted)
		return heldBack[w.ID] || goesFirst || slices.ContainsFunc(lease.Wholes(w.Lineage), hasBlockingLease)
	}
	// Each request that is found wants further scopes, so repeat until a pass finds none.
	found := map[string]bool{}
	for more := true; more; {
		more = false
		for _, w := range waiting {
			if found[w.ID] || !isAwaited(w) {
				continue
			}
			found[w.ID] = true
			more = true
			for _, sc := range devices.ListAwaitedScopes(w) {
				wanted[sc] = true
			}
			if !w.Finishing {
				out = append(out, Command{Action: promoteWaiter(w)})
			}
		}
	}
	return out
}

// promoteWaiter only changes the order. The end of the transaction serves the queues (I9).
func promoteWaiter(seen waitqueue.Waiter) Action {
	scopes := seen.Scopes()
	return Action{
		Verb:   VerbSettle,
		Scope:  scopes[0],
		others: scopes[1:],
		waiter: seen.ID,
		queueRule: func(s *txState, _ lease.Facts) lease.Answer {
			if w, ok := s.lookupWaiter(seen.ID); ok && w.State == waitqueue.Waiting {
				s.putWaiter(s.markFinishing(w))
			}
			return lease.Answer{Code: lease.Done}
		},
	}
}
