package storetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

func queueCases() []Case {
	return []Case{
		{"queue/every field comes back", queueRoundTrip},
		{"queue/in order of the key, and only its beginning", queueHeads},
		{"queue/parked ones are apart, and keep their place", queueParked},
		{"queue/who has left stands in no queue, and stays so", queueLeft},
		{"queue/a request for several scopes is one waiter in each of their queues", queueSeveral},
		{"queue/FC93 a waiting transaction is shown the waiter that came meanwhile, and his session", queueWaits},
		{"queue/the id of another request is refused", queueTaken},
		{"queue/those whose time or session is over are loaded for whoever sweeps", queueOverdue},
		{"queue/a set names the requests of its own session", queueOfSession},
	}
}

const aging = time.Minute

// request is one that came after all the others of this case.
func (b *Bench) request(s lease.Session, priority int, scopes ...scope.Scope) waitqueue.Waiter {
	w := waitqueue.Waiter{
		ID: b.id("W"), Session: s.ID, Node: s.Node, Holder: lease.Holder{Kind: lease.HolderRun, ID: b.id("run-")},
		Purpose: lease.Work, Mode: lease.ModeQueue, Priority: priority,
	}
	for _, sc := range scopes {
		w.Asks = append(w.Asks, waitqueue.Ask{Scope: sc, Units: 1, Lease: b.id("L")})
	}
	w = w.Enqueue(b.Start.Now.Add(time.Duration(b.seq.Add(1))*time.Microsecond), aging)
	w.WaitUntil = w.EnqueuedAt.Add(time.Hour)
	return w
}

// waiters writes requests, with the counts of their scopes.
func waiters(ws ...waitqueue.Waiter) func(store.Loaded) (store.Changes, error) {
	return func(l store.Loaded) (store.Changes, error) {
		c := store.Changes{Waiters: ws}
		for _, rec := range l.Scopes {
			for _, w := range ws {
				_, before := l.Waiters[w.ID]
				for _, a := range w.Asks {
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

// enqueue lets requests wait, or changes them.
func (b *Bench) enqueue(t testing.TB, ws ...waitqueue.Waiter) {
	t.Helper()
	var batch store.Batch
	for _, w := range ws {
		batch.Waiters, batch.Scopes = append(batch.Waiters, w.ID), append(batch.Scopes, w.Scopes()...)
	}
	require.NoError(t, b.Store.Transact(t.Context(), batch, waiters(ws...)))
}

// loaded is what a transaction is shown.
func (b *Bench) loaded(t testing.TB, batch store.Batch) (out store.Loaded) {
	t.Helper()
	require.NoError(t, b.Store.Transact(t.Context(), batch, func(l store.Loaded) (store.Changes, error) {
		out = l
		return store.Changes{}, nil
	}))
	return out
}

func ids(ws ...waitqueue.Waiter) []string {
	out := make([]string, len(ws))
	for i, w := range ws {
		out[i] = w.ID
	}
	return out
}

func queueRoundTrip(t *testing.T, b *Bench) {
	one, two := named(t, "one"), named(t, "two")
	s := b.open(t, "n1", MaxTTL)
	w := b.request(s, 7, one, two)
	expected := epoch.Epoch(1) << 41
	w.Asks[0].Expected, w.Asks[1].Units = &expected, 3
	w.Purpose, w.Mode, w.Lineage, w.Ordinal, w.Supersedable, w.Heir = lease.Reconcile, lease.ModeCancelPrevious, "run 7", 1<<63+5, true, true
	w.Origin = lease.Origin{Link: "https://ci.example.com/runs/7", By: "oncall-1"}
	w.Replaceable, w.Rollback, w.Asks[0].PassFor = true, true, time.Minute
	w.AskedAt, w.PlacedAt = w.EnqueuedAt.Add(-time.Minute), w.EnqueuedAt.Add(-time.Hour)
	b.enqueue(t, w)
	read := func(f store.WaiterFilter) []waitqueue.Waiter {
		out, err := b.DB.Open(t).Waiters(t.Context(), f)
		require.NoError(t, err)
		return out
	}
	require.Equal(t, []waitqueue.Waiter{w}, read(store.WaiterFilter{}))
	w = w.ParkClosed(two, lease.ScopeBlocked, "nobody has looked")
	b.enqueue(t, w)
	require.Equal(t, []waitqueue.Waiter{w}, read(store.WaiterFilter{Tenant: "acme", Node: "n1", Scope: two, IDs: []string{w.ID}, Limit: 3}))
	require.Equal(t, w, b.loaded(t, store.Batch{Waiters: []string{w.ID}}).Waiters[w.ID])
	w = w.Leave(w.EnqueuedAt.Add(time.Second), lease.WaitOver, "not granted in time")
	b.enqueue(t, w)
	require.Equal(t, []waitqueue.Waiter{w}, read(store.WaiterFilter{Ended: true}))
	for _, f := range []store.WaiterFilter{{}, {Tenant: "acm", Ended: true}, {Node: "n", Ended: true}, {IDs: []string{}, Ended: true}, {Scope: named(t, "on"), Ended: true}} {
		require.Empty(t, read(f), "%+v", f)
	}

	rec := b.loaded(t, on(one)).Scopes[one.ID()]
	rec.Ordinal, rec.Queued, rec.DueAt = 1<<63+9, 12, b.Start.Now.Add(time.Hour)
	require.NoError(t, b.Store.Transact(t.Context(), on(one), func(store.Loaded) (store.Changes, error) {
		return store.Changes{Scopes: []lease.Record{rec}}, nil
	}))
	require.Equal(t, rec, b.loaded(t, on(one)).Scopes[one.ID()])
}

func queueHeads(t *testing.T, b *Bench) {
	sc := named(t, "long")
	s := b.open(t, "n1", MaxTTL)
	var all []waitqueue.Waiter
	for range 2 * store.Heads {
		all = append(all, b.request(s, 0, sc))
	}
	urgent, soon := b.request(s, 2, sc), b.request(s, 1, sc)
	b.enqueue(t, append(all, soon, urgent)...)
	order := append(ids(urgent, soon), ids(all...)...)

	l := b.loaded(t, on(sc))
	require.Equal(t, map[scope.ID]store.Queue{sc.ID(): {Next: order[:store.Heads]}}, l.Queues)
	require.Len(t, l.Waiters, store.Heads)
	require.Equal(t, len(order), l.Scopes[sc.ID()].Queued)
	require.Equal(t, order, b.loaded(t, store.Batch{Scopes: on(sc).Scopes, Whole: on(sc).Scopes}).Queues[sc.ID()].Next)
	listed, err := b.Store.Waiters(t.Context(), store.WaiterFilter{Scope: sc})
	require.NoError(t, err)
	require.Equal(t, order, ids(listed...))
	listed, err = b.Store.Waiters(t.Context(), store.WaiterFilter{Limit: 3})
	require.NoError(t, err)
	require.Equal(t, order[:3], ids(listed...))
}

func queueParked(t *testing.T, b *Bench) {
	sc, idle, other := named(t, "mixed"), named(t, "idle"), named(t, "other")
	s := b.open(t, "n1", MaxTTL)
	one, two, three, set := b.request(s, 0, sc), b.request(s, 0, sc), b.request(s, 0, sc), b.request(s, 0, sc, other)
	one, two, set = one.Park(sc, "blocked"), two.Park(sc, "blocked"), set.Park(other, "blocked")
	b.enqueue(t, three, two, one, set)
	l := b.loaded(t, on(idle, sc, other))
	require.Equal(t, map[scope.ID]store.Queue{sc.ID(): {Next: ids(three), Parked: ids(one, two)}, other.ID(): {Parked: ids(set)}}, l.Queues)
	l = b.loaded(t, store.Batch{Scopes: []scope.Scope{sc, other}, Whole: []scope.Scope{sc}})
	require.Equal(t, map[scope.ID]store.Queue{sc.ID(): {Next: ids(three), Parked: ids(one, two, set)}, other.ID(): {Parked: ids(set)}}, l.Queues)
	one = one.Unpark()
	b.enqueue(t, one)
	require.Equal(t, store.Queue{Next: ids(one, three), Parked: ids(two)}, b.loaded(t, on(sc)).Queues[sc.ID()])
}

func queueLeft(t *testing.T, b *Bench) {
	sc := named(t, "left")
	s := b.open(t, "n1", MaxTTL)
	granted, gone, waits := b.request(s, 0, sc), b.request(s, 0, sc), b.request(s, 0, sc)
	b.enqueue(t, granted, gone, waits)
	b.enqueue(t, granted.Serve(granted.EnqueuedAt), gone.Leave(gone.EnqueuedAt, lease.Cancelled, ""))
	b.enqueue(t, gone) // decided upon what was there before
	l := b.loaded(t, on(sc))
	require.Equal(t, store.Queue{Next: ids(waits)}, l.Queues[sc.ID()])
	require.Equal(t, 1, l.Scopes[sc.ID()].Queued)
	all, err := b.Store.Waiters(t.Context(), store.WaiterFilter{Scope: sc, Ended: true})
	require.NoError(t, err)
	require.Equal(t, ids(waits, gone, granted), ids(all...), "who waits, then the newest")
	require.Equal(t, waitqueue.Left, all[1].State)
}

func queueSeveral(t *testing.T, b *Bench) {
	one, two, three := named(t, "one"), named(t, "two"), named(t, "three")
	s := b.open(t, "n1", MaxTTL)
	both, last := b.request(s, 0, one, two), b.request(s, 0, two, three)
	b.enqueue(t, both, last)
	l := b.loaded(t, on(one, two))
	require.Equal(t, map[scope.ID]store.Queue{one.ID(): {Next: ids(both)}, two.ID(): {Next: ids(both, last)}}, l.Queues)
	require.Equal(t, map[string]waitqueue.Waiter{both.ID: both, last.ID: last}, l.Waiters)
	b.enqueue(t, both.Serve(both.EnqueuedAt))
	l = b.loaded(t, on(one, two, three))
	require.Equal(t, map[scope.ID]store.Queue{two.ID(): {Next: ids(last)}, three.ID(): {Next: ids(last)}}, l.Queues)
}

// queueWaits: the second transaction has begun when the waiter came; that it
// waited for the scope is what has to show him.
func queueWaits(t *testing.T, b *Bench) {
	sc := named(t, "contended")
	s := b.open(t, "n1", MaxTTL)
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), setEpoch(sc, 0)))
	w := b.request(s, 0, sc)
	var seen store.Loaded
	b.pair(t, store.Batch{Scopes: []scope.Scope{sc}, Waiters: []string{w.ID}}, on(sc), waiters(w), func(l store.Loaded) (store.Changes, error) {
		seen = l
		return store.Changes{}, nil
	})
	require.Equal(t, store.Queue{Next: []string{w.ID}}, seen.Queues[sc.ID()])
	require.Equal(t, w, seen.Waiters[w.ID])
	require.Equal(t, s, seen.Sessions[s.ID])
}

func queueTaken(t *testing.T, b *Bench) {
	s := b.open(t, "n1", MaxTTL)
	first, second := b.request(s, 0, named(t, "one")), b.request(s, 0, named(t, "two"))
	b.enqueue(t, first)
	second.ID = first.ID
	require.ErrorIs(t, b.Store.Transact(t.Context(), on(named(t, "two")), waiters(second)), store.ErrConflict)
	all, err := b.Store.Waiters(t.Context(), store.WaiterFilter{})
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{first}, all)
}

func queueOverdue(t *testing.T, b *Bench) {
	sc, other := named(t, "swept"), named(t, "other")
	s, silent := b.open(t, "n1", MaxTTL), b.open(t, "n2", MaxTTL)
	var all []waitqueue.Waiter
	for i := range 2*store.Heads + 3 {
		w := b.request(s, 0, sc)
		switch i {
		case 1, store.Heads + 1:
			w.WaitUntil = b.Start.Now.Add(-time.Second)
		case store.Heads + 3:
			w.Session = silent.ID
		}
		all = append(all, w)
	}
	b.enqueue(t, append(all, b.request(silent, 0, other))...)
	silent.ExpiresAt = b.Start.Now.Add(-time.Hour)
	putSession(t, b, silent)
	require.Empty(t, b.loaded(t, on(sc)).Queues[sc.ID()].Overdue)
	l := b.loaded(t, store.Batch{Scopes: on(sc).Scopes, Overdue: true})
	late := ids(all[store.Heads+1], all[store.Heads+3])
	require.Equal(t, store.Queue{Next: ids(all[:store.Heads]...), Overdue: late}, l.Queues[sc.ID()])
	for _, id := range late {
		require.Contains(t, l.Sessions, l.Waiters[id].Session, fmt.Sprint("of ", id))
	}
}

func queueOfSession(t *testing.T, b *Bench) {
	s, other := b.open(t, "n1", MaxTTL), b.open(t, "n2", MaxTTL)
	sc := named(t, "asked")
	waits, left, foreign := b.request(s, 0, sc), b.request(s, 0, sc), b.request(other, 0, sc)
	b.enqueue(t, waits, left, foreign)
	left = left.Leave(left.EnqueuedAt, lease.WaitOver, "late")
	b.enqueue(t, left)
	set, err := b.Store.Set(t.Context(), s.ID, append(ids(waits, left, foreign), "unknown"))
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{waits, left}, set.Waiters)
	set, err = b.Store.Set(t.Context(), s.ID, nil)
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{waits}, set.Waiters, "those that wait, asked for or not")
}
