package storetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

func orderCases() []Case {
	return []Case{
		{"order/a new priority moves a request in each of its queues", testPriorityReordersQueues},
		{"order/a transaction that waits for the lock sees the new order", testWaitingTransactionSeesNewOrder},
		{"order/FC107 rings are loaded for a change of order, although no operation is named", testReorderLoadsDeadlockCandidates},
	}
}

func testPriorityReordersQueues(t *testing.T, b *Bench) {
	one, two := scopeNamed(t, "one"), scopeNamed(t, "two")
	s := b.openSession(t, "n1", MaxTTL)
	var earlier []waitqueue.Waiter
	for range store.Heads {
		earlier = append(earlier, b.newWaiter(s, 0, one, two))
	}
	last := b.newWaiter(s, 0, one, two)
	b.writeWaiters(t, append(earlier, last)...)

	raised := last.Prioritize(1, aging)
	b.writeWaiters(t, raised)
	for _, sc := range []scope.Scope{one, two, {}} {
		listed, err := b.Store.Waiters(t.Context(), store.WaiterFilter{Scope: sc, Limit: 2})
		require.NoError(t, err)
		require.Equal(t, []waitqueue.Waiter{raised, earlier[0]}, listed, sc)
	}
	require.Equal(t, raised.ID, b.loadBatch(t, batchOn(two)).Queues[two.ID()].Next[0])

	b.writeWaiters(t, raised.Prioritize(0, aging))
	require.Equal(t, waiterIDs(earlier...), b.loadBatch(t, batchOn(one)).Queues[one.ID()].Next)
	ahead, _, err := b.Store.Ahead(t.Context(), two, last.Key(), 100, 1)
	require.NoError(t, err)
	require.Equal(t, store.Heads, ahead)
}

func testWaitingTransactionSeesNewOrder(t *testing.T, b *Bench) {
	one, two := scopeNamed(t, "one"), scopeNamed(t, "two")
	s := b.openSession(t, "n1", MaxTTL)
	first, both := b.newWaiter(s, 0, two), b.newWaiter(s, 0, one, two)
	b.writeWaiters(t, first, both)
	var seen store.Loaded
	change := store.Batch{Scopes: both.Scopes(), Waiters: []string{both.ID}}
	b.runContendingTransactions(t, change, batchOn(two), writeWaitersDecision(both.Prioritize(5, aging)), func(l store.Loaded) (store.Changes, error) {
		seen = l
		return store.Changes{}, nil
	})
	require.Equal(t, waiterIDs(both, first), seen.Queues[two.ID()].Next)
}

func testReorderLoadsDeadlockCandidates(t *testing.T, b *Bench) {
	one, two := scopeNamed(t, "one"), scopeNamed(t, "two")
	both := b.newWaiter(b.openSession(t, "n1", MaxTTL), 0, one, two)
	b.writeWaiters(t, both)
	require.Empty(t, b.loadBatch(t, batchOn(one)).Ring)
	require.Equal(t, waiterIDs(both), waiterIDs(b.loadBatch(t, store.Batch{Scopes: []scope.Scope{one}, Rings: true}).Ring...))
}
