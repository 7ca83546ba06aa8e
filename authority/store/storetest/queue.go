package storetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func queueCases() []Case {
	return []Case{
		{"queue/every field comes back", testWaiterRoundTrip},
		{"queue/in order of the key, and only its beginning", testOnlyQueueHeadsAreLoaded},
		{"queue/parked ones are apart, and keep their place", testParkedWaitersKeepPosition},
		{"queue/who has left stands in no queue, and stays so", testEndedWaiterStaysOutOfQueue},
		{"queue/a request for several scopes is one waiter in each of their queues", testMultiScopeWaiterIsInEachQueue},
		{"queue/FC93 a waiting transaction is shown the waiter that came meanwhile, and his session", testWaitingTransactionSeesNewWaiter},
		{"queue/the id of another request is refused", testDuplicateWaiterIDIsRejected},
		{"queue/those whose time or session is over are loaded for whoever sweeps", testOverdueWaitersAreLoaded},
		{"queue/a set names the requests of its own session", testSetListsOnlyOwnRequests},
	}
}

const aging = time.Minute

// newWaiter returns a request that has arrived after all the others of this case.
func (b *Bench) newWaiter(s lease.Session, priority int, scopes ...scope.Scope) waitqueue.Waiter {
	w := waitqueue.Waiter{
		ID:       b.nextID("W"),
		Session:  s.ID,
		Node:     s.Node,
		Holder:   lease.Holder{Kind: lease.HolderRun, ID: b.nextID("run-")},
		Purpose:  lease.Work,
		Mode:     lease.ModeQueue,
		Priority: priority,
	}
	for _, sc := range scopes {
		w.ScopeRequests = append(w.ScopeRequests, waitqueue.ScopeRequest{Scope: sc, Units: 1, Lease: b.nextID("L")})
	}
	w = w.Enqueue(b.Start.Now.Add(time.Duration(b.seq.Add(1))*time.Microsecond), aging)
	w.WaitUntil = w.EnqueuedAt.Add(time.Hour)
	return w
}

// writeWaitersDecision writes requests, with the counts of their scopes.
func writeWaitersDecision(ws ...waitqueue.Waiter) func(store.Loaded) (store.Changes, error) {
	return func(l store.Loaded) (store.Changes, error) {
		c := store.Changes{Waiters: ws}
		for _, rec := range l.Scopes {
			for _, w := range ws {
				_, before := l.Waiters[w.ID]
				for _, a := range w.ScopeRequests {
					switch {
					case a.Scope != rec.Scope:
					case !before && w.State == waitqueue.Waiting:
						rec.Queued++
					case before && w.State != waitqueue.Waiting:
						rec.Queued--
					}
				}
			}
			c.Scopes = append(c.Scopes, rec)
		}
		return c, nil
	}
}

// writeWaiters adds requests to their queues, or changes them.
func (b *Bench) writeWaiters(t testing.TB, ws ...waitqueue.Waiter) {
	t.Helper()
	var batch store.Batch
	for _, w := range ws {
		batch.Waiters, batch.Scopes = append(batch.Waiters, w.ID), append(batch.Scopes, w.Scopes()...)
	}
	require.NoError(t, b.Store.Transact(t.Context(), batch, writeWaitersDecision(ws...)))
}

// loadBatch returns what a transaction loads for the batch.
func (b *Bench) loadBatch(t testing.TB, batch store.Batch) (out store.Loaded) {
	t.Helper()
	require.NoError(t, b.Store.Transact(t.Context(), batch, func(l store.Loaded) (store.Changes, error) {
		out = l
		return store.Changes{}, nil
	}))
	return out
}

func waiterIDs(ws ...waitqueue.Waiter) []string {
	out := make([]string, len(ws))
	for i, w := range ws {
		out[i] = w.ID
	}
	return out
}

func testWaiterRoundTrip(t *testing.T, b *Bench) {
	one, two := scopeNamed(t, "one"), scopeNamed(t, "two")
	s := b.openSession(t, "n1", MaxTTL)
	w := b.newWaiter(s, 7, one, two)
	expected := epoch.Epoch(1) << 41
	w.ScopeRequests[0].Expected, w.ScopeRequests[1].Units = &expected, 3
	w.Purpose = lease.Reconcile
	w.Mode = lease.ModeCancelPrevious
	w.Lineage = "run 7"
	w.Ordinal = 1<<63 + 5
	w.Supersedable = true
	w.Heir = true
	w.Origin = lease.Origin{Link: "https://ci.example.com/runs/7", By: "oncall-1"}
	w.Replaceable = true
	w.Rollback = true
	w.ScopeRequests[0].PassFor = time.Minute
	w.AskedAt, w.PlacedAt = w.EnqueuedAt.Add(-time.Minute), w.EnqueuedAt.Add(-time.Hour)
	b.writeWaiters(t, w)
	read := func(f store.WaiterFilter) []waitqueue.Waiter {
		out, err := b.DB.Open(t).Waiters(t.Context(), f)
		require.NoError(t, err)
		return out
	}
	require.Equal(t, []waitqueue.Waiter{w}, read(store.WaiterFilter{}))
	w = w.ParkClosed(two, lease.ScopeBlocked, "nobody has looked")
	b.writeWaiters(t, w)
	require.Equal(t, []waitqueue.Waiter{w}, read(store.WaiterFilter{Tenant: "acme", Node: "n1", Scope: two, IDs: []string{w.ID}, Limit: 3}))
	require.Equal(t, w, b.loadBatch(t, store.Batch{Waiters: []string{w.ID}}).Waiters[w.ID])
	w = w.Leave(w.EnqueuedAt.Add(time.Second), lease.WaitOver, "not granted in time")
	b.writeWaiters(t, w)
	require.Equal(t, []waitqueue.Waiter{w}, read(store.WaiterFilter{Ended: true}))
	for _, f := range []store.WaiterFilter{{}, {Tenant: "acm", Ended: true}, {Node: "n", Ended: true}, {IDs: []string{}, Ended: true}, {Scope: scopeNamed(t, "on"), Ended: true}} {
		require.Empty(t, read(f), "%+v", f)
	}

	rec := b.loadBatch(t, batchOn(one)).Scopes[one.ID()]
	rec.Ordinal = 1<<63 + 9
	rec.Queued = 12
	rec.DueAt = b.Start.Now.Add(time.Hour)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(one), func(store.Loaded) (store.Changes, error) {
		return store.Changes{Scopes: []lease.Record{rec}}, nil
	}))
	require.Equal(t, rec, b.loadBatch(t, batchOn(one)).Scopes[one.ID()])
}

func testOnlyQueueHeadsAreLoaded(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "long")
	s := b.openSession(t, "n1", MaxTTL)
	var all []waitqueue.Waiter
	for range 2 * store.Heads {
		all = append(all, b.newWaiter(s, 0, sc))
	}
	urgent, soon := b.newWaiter(s, 2, sc), b.newWaiter(s, 1, sc)
	b.writeWaiters(t, append(all, soon, urgent)...)
	order := append(waiterIDs(urgent, soon), waiterIDs(all...)...)

	l := b.loadBatch(t, batchOn(sc))
	require.Equal(t, map[scope.ID]store.Queue{sc.ID(): {Next: order[:store.Heads]}}, l.Queues)
	require.Len(t, l.Waiters, store.Heads)
	require.Equal(t, len(order), l.Scopes[sc.ID()].Queued)
	require.Equal(t, order, b.loadBatch(t, store.Batch{Scopes: batchOn(sc).Scopes, Whole: batchOn(sc).Scopes}).Queues[sc.ID()].Next)
	listed, err := b.Store.Waiters(t.Context(), store.WaiterFilter{Scope: sc})
	require.NoError(t, err)
	require.Equal(t, order, waiterIDs(listed...))
	listed, err = b.Store.Waiters(t.Context(), store.WaiterFilter{Limit: 3})
	require.NoError(t, err)
	require.Equal(t, order[:3], waiterIDs(listed...))
}

func testParkedWaitersKeepPosition(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "mixed")
	idle := scopeNamed(t, "idle")
	other := scopeNamed(t, "other")
	s := b.openSession(t, "n1", MaxTTL)
	one := b.newWaiter(s, 0, sc)
	two := b.newWaiter(s, 0, sc)
	three := b.newWaiter(s, 0, sc)
	set := b.newWaiter(s, 0, sc, other)
	one = one.Park(sc, "blocked")
	two = two.Park(sc, "blocked")
	set = set.Park(other, "blocked")
	b.writeWaiters(t, three, two, one, set)
	l := b.loadBatch(t, batchOn(idle, sc, other))
	require.Equal(t, map[scope.ID]store.Queue{sc.ID(): {Next: waiterIDs(three), Parked: waiterIDs(one, two)}, other.ID(): {Parked: waiterIDs(set)}}, l.Queues)
	l = b.loadBatch(t, store.Batch{Scopes: []scope.Scope{sc, other}, Whole: []scope.Scope{sc}})
	require.Equal(t, map[scope.ID]store.Queue{sc.ID(): {Next: waiterIDs(three), Parked: waiterIDs(one, two, set)}, other.ID(): {Parked: waiterIDs(set)}}, l.Queues)
	one = one.Unpark()
	b.writeWaiters(t, one)
	require.Equal(t, store.Queue{Next: waiterIDs(one, three), Parked: waiterIDs(two)}, b.loadBatch(t, batchOn(sc)).Queues[sc.ID()])
}

func testEndedWaiterStaysOutOfQueue(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "left")
	s := b.openSession(t, "n1", MaxTTL)
	granted := b.newWaiter(s, 0, sc)
	gone := b.newWaiter(s, 0, sc)
	waits := b.newWaiter(s, 0, sc)
	b.writeWaiters(t, granted, gone, waits)
	b.writeWaiters(t, granted.Serve(granted.EnqueuedAt), gone.Leave(gone.EnqueuedAt, lease.Cancelled, ""))
	b.writeWaiters(t, gone) // decided upon what was there before
	l := b.loadBatch(t, batchOn(sc))
	require.Equal(t, store.Queue{Next: waiterIDs(waits)}, l.Queues[sc.ID()])
	require.Equal(t, 1, l.Scopes[sc.ID()].Queued)
	all, err := b.Store.Waiters(t.Context(), store.WaiterFilter{Scope: sc, Ended: true})
	require.NoError(t, err)
	require.Equal(t, waiterIDs(waits, gone, granted), waiterIDs(all...), "who waits, then the newest")
	require.Equal(t, waitqueue.Left, all[1].State)
}

func testMultiScopeWaiterIsInEachQueue(t *testing.T, b *Bench) {
	one := scopeNamed(t, "one")
	two := scopeNamed(t, "two")
	three := scopeNamed(t, "three")
	s := b.openSession(t, "n1", MaxTTL)
	both, last := b.newWaiter(s, 0, one, two), b.newWaiter(s, 0, two, three)
	b.writeWaiters(t, both, last)
	l := b.loadBatch(t, batchOn(one, two))
	require.Equal(t, map[scope.ID]store.Queue{one.ID(): {Next: waiterIDs(both)}, two.ID(): {Next: waiterIDs(both, last)}}, l.Queues)
	require.Equal(t, map[string]waitqueue.Waiter{both.ID: both, last.ID: last}, l.Waiters)
	b.writeWaiters(t, both.Serve(both.EnqueuedAt))
	l = b.loadBatch(t, batchOn(one, two, three))
	require.Equal(t, map[scope.ID]store.Queue{two.ID(): {Next: waiterIDs(last)}, three.ID(): {Next: waiterIDs(last)}}, l.Queues)
}

// The second transaction has begun before the waiter is committed. It must see the waiter because
// it has waited for the scope.
func testWaitingTransactionSeesNewWaiter(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "contended")
	s := b.openSession(t, "n1", MaxTTL)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), setEpochDecision(sc, 0)))
	w := b.newWaiter(s, 0, sc)
	var seen store.Loaded
	b.runContendingTransactions(t, store.Batch{Scopes: []scope.Scope{sc}, Waiters: []string{w.ID}}, batchOn(sc), writeWaitersDecision(w), func(l store.Loaded) (store.Changes, error) {
		seen = l
		return store.Changes{}, nil
	})
	require.Equal(t, store.Queue{Next: []string{w.ID}}, seen.Queues[sc.ID()])
	require.Equal(t, w, seen.Waiters[w.ID])
	require.Equal(t, s, seen.Sessions[s.ID])
}

func testDuplicateWaiterIDIsRejected(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	first, second := b.newWaiter(s, 0, scopeNamed(t, "one")), b.newWaiter(s, 0, scopeNamed(t, "two"))
	b.writeWaiters(t, first)
	second.ID = first.ID
	require.ErrorIs(t, b.Store.Transact(t.Context(), batchOn(scopeNamed(t, "two")), writeWaitersDecision(second)), store.ErrConflict)
	all, err := b.Store.Waiters(t.Context(), store.WaiterFilter{})
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{first}, all)
}

func testOverdueWaitersAreLoaded(t *testing.T, b *Bench) {
	sc, other := scopeNamed(t, "swept"), scopeNamed(t, "other")
	s, silent := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	var all []waitqueue.Waiter
	for i := range 2*store.Heads + 3 {
		w := b.newWaiter(s, 0, sc)
		switch i {
		case 1, store.Heads + 1:
			w.WaitUntil = b.Start.Now.Add(-time.Second)
		case store.Heads + 3:
			w.Session = silent.ID
		}
		all = append(all, w)
	}
	b.writeWaiters(t, append(all, b.newWaiter(silent, 0, other))...)
	silent.ExpiresAt = b.Start.Now.Add(-time.Hour)
	putSession(t, b, silent)
	require.Empty(t, b.loadBatch(t, batchOn(sc)).Queues[sc.ID()].Overdue)
	l := b.loadBatch(t, store.Batch{Scopes: batchOn(sc).Scopes, Overdue: true})
	late := waiterIDs(all[store.Heads+1], all[store.Heads+3])
	require.Equal(t, store.Queue{Next: waiterIDs(all[:store.Heads]...), Overdue: late}, l.Queues[sc.ID()])
	for _, id := range late {
		require.Contains(t, l.Sessions, l.Waiters[id].Session, fmt.Sprint("of ", id))
	}
}

func testSetListsOnlyOwnRequests(t *testing.T, b *Bench) {
	s, other := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	sc := scopeNamed(t, "asked")
	waits := b.newWaiter(s, 0, sc)
	left := b.newWaiter(s, 0, sc)
	foreign := b.newWaiter(other, 0, sc)
	b.writeWaiters(t, waits, left, foreign)
	left = left.Leave(left.EnqueuedAt, lease.WaitOver, "late")
	b.writeWaiters(t, left)
	set, err := b.Store.Set(t.Context(), s.ID, append(waiterIDs(waits, left, foreign), "unknown"))
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{waits, left}, set.Waiters)
	set, err = b.Store.Set(t.Context(), s.ID, nil)
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{waits}, set.Waiters, "those that wait, asked for or not")
}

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
	ahead, nearest, err := b.Store.Ahead(t.Context(), two, last.Key(), 100, 0)
	require.NoError(t, err)
	require.Equal(t, store.Heads, ahead)
	require.Empty(t, nearest)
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
