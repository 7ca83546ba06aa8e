package storetest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func sweepCases() []Case {
	return []Case{
		{"due/lists what Settle has something to do for, and only that", testDueListsOnlyExpiredWork},
		{"due/a device of a silent node is due at once if requests for any device wait", testSilentDeviceIsDueForWaiters},
		{"due/FC09 ten thousand leases of a dead node are due by one row", testAllLeasesOfDeadNodeAreDue},
		{"prune/keeps what is young and what is live", testPruneKeepsYoungAndLiveRecords},
	}
}

func listDueScopes(t testing.TB, b *Bench) []scope.Scope {
	t.Helper()
	out, err := b.Store.Due(t.Context(), time.Second, 20_000)
	require.NoError(t, err)
	return out
}

func testDueListsOnlyExpiredWork(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	live := b.acquireAndClaim(t, scopeNamed(t, "live"), s)
	unclaimed, err := b.acquireLease(t.Context(), b.Store, scopeNamed(t, "unclaimed"), s)
	require.NoError(t, err)
	drained, limited := b.acquireAndClaim(t, scopeNamed(t, "drained"), s), b.acquireAndClaim(t, scopeNamed(t, "limited"), s)
	require.Empty(t, listDueScopes(t, b))

	past := live.AcquiredAt.Add(-time.Hour)
	late := *unclaimed.Lease
	late.ClaimBy = past
	drained.State = lease.Draining
	drained.DrainUntil = past
	drained.DrainVersion = lease.SetVersion{Generation: 1 << 22}
	limited.MaxUntil = past
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{late.Scope, drained.Scope, limited.Scope}},
		func(store.Loaded) (store.Changes, error) {
			return store.Changes{Leases: []lease.Lease{drained, limited}}, nil
		}))
	require.ElementsMatch(t, []scope.Scope{drained.Scope, limited.Scope}, listDueScopes(t, b))

	silent := loadSession(t, b.Store, s.ID)
	silent.ExpiresAt = past
	putSession(t, b, silent)
	require.ElementsMatch(t, []scope.Scope{live.Scope, late.Scope, drained.Scope, limited.Scope}, listDueScopes(t, b))

	silent.ExpiresAt, silent.Grace = past.Add(30*time.Minute), lease.MaxGrace
	putSession(t, b, silent)
	if loadSession(t, b.Store, s.ID).Grace != 0 { // a store may lack the column: no lease stays then
		require.NotContains(t, listDueScopes(t, b), live.Scope, "it stays for the grace of its session")
	}
}

func testSilentDeviceIsDueForWaiters(t *testing.T, b *Bench) {
	parse := func(text string) scope.Scope {
		sc, err := scope.Parse(text)
		require.NoError(t, err)
		return sc
	}
	phone, queue := parse("acme/device:phone"), parse("acme/device:@any")
	s := b.openSession(t, "n1", MaxTTL)
	for _, sc := range []scope.Scope{phone, parse("globex/device:phone"), parse("acme/environment:prod")} {
		b.acquireAndClaim(t, sc, s)
	}
	silent := loadSession(t, b.Store, s.ID)
	silent.ExpiresAt = silent.Registered.Add(-time.Minute)
	putSession(t, b, silent)
	listDue := func() []scope.Scope {
		due, err := b.Store.Due(t.Context(), time.Hour, 100)
		require.NoError(t, err)
		return due
	}
	require.Empty(t, listDue())

	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{queue}}, func(l store.Loaded) (store.Changes, error) {
		rec := l.Scopes[queue.ID()]
		rec.Queued = 1
		return store.Changes{Scopes: []lease.Record{rec}}, nil
	}))
	require.Equal(t, []scope.Scope{phone}, listDue())
}

// One session row makes all of them due and grantable. Nothing is written for a lease before its
// scope is requested.
func testAllLeasesOfDeadNodeAreDue(t *testing.T, b *Bench) {
	leases := 1_000
	if os.Getenv("LONG") != "" {
		leases = 10_000
	}
	dead, next := b.openSession(t, "dead", MaxTTL), b.openSession(t, "next", MaxTTL)
	var scopes []scope.Scope
	for range leases {
		scopes = append(scopes, scopeNamed(t, b.nextID("of-dead-")))
	}
	const together = 100 // with more, a slow machine would exceed the idle timeout of a transaction
	for at := 0; at < leases; at += together {
		_, err := b.Store.Heartbeat(t.Context(), []lease.Beat{{Session: dead.ID, Nonce: dead.Nonce}, {Session: next.ID, Nonce: next.Nonce}}, true)
		require.NoError(t, err) // both live on, however long the grants take
		b.grantMany(t, scopes[at:at+together], dead)
	}
	silent := loadSession(t, b.Store, dead.ID)
	silent.ExpiresAt = silent.Registered.Add(-time.Hour)
	putSession(t, b, silent)
	require.Len(t, listDueScopes(t, b), leases)
	a, err := b.acquireLease(t.Context(), b.Store, scopes[leases-1], next)
	require.NoError(t, err)
	require.Equal(t, lease.Acquired, a.Code)
	all, err := b.Store.Leases(t.Context(), store.LeaseFilter{Node: "dead"})
	require.NoError(t, err)
	require.Len(t, all, leases-1, "the others were not touched")
}

// grantMany grants scopes to one session in one transaction.
func (b *Bench) grantMany(t testing.TB, scopes []scope.Scope, s lease.Session) {
	t.Helper()
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: scopes, Sessions: []string{s.ID}}, func(l store.Loaded) (store.Changes, error) {
		var c store.Changes
		session := l.Sessions[s.ID]
		for _, sc := range scopes {
			kase := leaseCaseOf(l, sc)
			kase.Sessions = map[string]lease.Session{s.ID: session}
			ch, a := lease.Acquire(leaseFacts(l), exclusivePolicy(), kase, lease.AcquireRequest{Session: s.ID, Nonce: s.Nonce, LeaseID: b.nextID("L"), Holder: lease.Holder{Kind: lease.HolderRun, ID: "r"}, Purpose: lease.Work})
			require.Equal(t, lease.Acquired, a.Code)
			granted := ch.Leases[0]
			granted.State = lease.Live
			session = ch.Sessions[0]
			c.Scopes, c.Leases = append(c.Scopes, *ch.Scope), append(c.Leases, granted)
		}
		c.Sessions = []lease.Session{session}
		return c, nil
	})
	require.NoError(t, err)
}

// prune runs each step once.
func (b *Bench) prune(ctx context.Context, keep store.Retention, limit int) error {
	for _, step := range b.Store.PruneSteps(keep) {
		if _, err := step.Delete(ctx, limit); err != nil {
			return err
		}
	}
	return nil
}

func testPruneKeepsYoungAndLiveRecords(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	sc := scopeNamed(t, "pruned")
	old := b.acquireAndClaim(t, sc, s)
	old.State = lease.Ended
	old.EndReason = lease.Released
	old.EndedAt = old.AcquiredAt.Add(-2 * time.Hour)
	line := lease.Audit{At: old.EndedAt, Actor: "ann", Action: "force-release", Scope: sc.String(), Epoch: old.Epoch, Reason: "stuck"}
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{old}, Audit: []lease.Audit{line}}, nil
	}))
	live := b.acquireAndClaim(t, sc, s)
	c := b.newCommand()
	runCommandOrReplay(t, b.Store, c, "kept")
	keep := store.Retention{Commands: time.Hour, Ended: time.Hour, Audit: time.Hour}
	ahead := keep
	ahead.Now = old.EndedAt.Add(time.Minute) // the store's clock is not trusted
	require.NoError(t, b.prune(t.Context(), ahead, 100))
	all, err := b.Store.Leases(t.Context(), store.LeaseFilter{Scope: sc, Ended: true})
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.NoError(t, b.prune(t.Context(), keep, 100))
	all, err = b.Store.Leases(t.Context(), store.LeaseFilter{Scope: sc, Ended: true})
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{live}, all)
	lines, err := b.Store.Audit(t.Context(), sc.String(), 10)
	require.NoError(t, err)
	for _, l := range lines {
		require.NotEqual(t, "force-release", l.Action)
	}
	require.NotNil(t, runCommandOrReplay(t, b.Store, c, "again"), "a young result is kept")
	v, err := b.Store.Scope(t.Context(), sc)
	require.NoError(t, err)
	require.Equal(t, live.Epoch, v.Record.Epoch, "a scope's epoch is never forgotten")
}

func waitingCases() []Case {
	return []Case{
		{"waiting/FC30 every kind of queue that needs a look is due", testQueuesBecomeDue},
		{"waiting/a scope is due when its session is silent and somebody waits, without a grace", testWaitersCancelGracePeriod},
		{"waiting/who is ahead, the nearest first", testAheadListsNearestFirst},
		{"waiting/FC107 who could be part of a ring, with what their operations hold", testDeadlockCandidates},
		{"waiting/FC40 all are roused", testRouseMakesQueuedScopesDue},
		{"waiting/what is always due hides no other scope", testDueLimitStarvesNoScope},
		{"waiting/a set lists every request of its session that waits", testSetListsAllWaitingRequests},
		{"waiting/requests that wait no more are pruned, and their places", testEndedWaitersArePruned},
		{"waiting/leases of a capacity scope keep their slots", testCapacitySlotsRoundTrip},
	}
}

func testQueuesBecomeDue(t *testing.T, b *Bench) {
	s, silent := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	calm := scopeNamed(t, "calm")
	marked := scopeNamed(t, "marked")
	later := scopeNamed(t, "later")
	late := scopeNamed(t, "late")
	lost := scopeNamed(t, "lost")
	over := b.newWaiter(s, 0, late)
	over.WaitUntil = b.Start.Now.Add(-time.Second)
	b.writeWaiters(t, b.newWaiter(s, 0, calm), over, b.newWaiter(silent, 0, lost))
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(marked, later), func(l store.Loaded) (store.Changes, error) {
		now, then := l.Scopes[marked.ID()], l.Scopes[later.ID()]
		now.DueAt, then.DueAt = l.Now, l.Now.Add(time.Hour)
		return store.Changes{Scopes: []lease.Record{now, then}}, nil
	}))
	held := b.acquireAndClaim(t, scopeNamed(t, "superseded"), s)
	held.SupersededBy, held.SupersedeUntil = "run 8", b.Start.Now.Add(-time.Second)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(held.Scope), func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{held}}, nil
	}))
	require.ElementsMatch(t, []scope.Scope{marked, late, held.Scope}, listDueScopes(t, b))
	silent.ExpiresAt = b.Start.Now.Add(-time.Second)
	putSession(t, b, silent)
	require.ElementsMatch(t, []scope.Scope{marked, late, held.Scope, lost}, listDueScopes(t, b))
	b.writeWaiters(t, over.Leave(b.Start.Now, lease.WaitOver, ""))
	require.NotContains(t, listDueScopes(t, b), late)
}

// Leases that nothing can end yet stay due. More of them than one call returns must not keep a
// queue waiting.
func testDueLimitStarvesNoScope(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	for i := range 8 {
		b.acquireAndClaim(t, scopeNamed(t, fmt.Sprintf("stuck-%d", i)), s)
	}
	silent := loadSession(t, b.Store, s.ID)
	silent.ExpiresAt = b.Start.Now.Add(-time.Hour)
	putSession(t, b, silent)
	queue := scopeNamed(t, "zz-queue")
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(queue), func(l store.Loaded) (store.Changes, error) {
		rec := l.Scopes[queue.ID()]
		rec.DueAt = l.Now
		return store.Changes{Scopes: []lease.Record{rec}}, nil
	}))
	found := false
	for range 200 { // each call misses it with a chance of 5/9
		list, err := b.Store.Due(t.Context(), 0, 4)
		require.NoError(t, err)
		require.Len(t, list, 4)
		found = found || slices.Contains(list, queue)
	}
	require.True(t, found)
}

func testSetListsAllWaitingRequests(t *testing.T, b *Bench) {
	s, other := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	one, two := scopeNamed(t, "one"), scopeNamed(t, "two")
	both := b.newWaiter(s, 0, one, two)
	parked := b.newWaiter(s, 0, one).Park(one, "blocked")
	left := b.newWaiter(s, 0, one)
	gone := b.newWaiter(s, 0, one)
	b.writeWaiters(t, both, parked, left, gone, b.newWaiter(other, 0, one))
	b.writeWaiters(t, left.Leave(b.Start.Now, lease.Cancelled, ""), gone.Leave(b.Start.Now, lease.Cancelled, ""))
	set, err := b.Store.Set(t.Context(), s.ID, []string{left.ID, both.ID})
	require.NoError(t, err)
	require.ElementsMatch(t, waiterIDs(both, parked, left), waiterIDs(set.Waiters...), "those that wait, and one that was asked about")
}

func testWaitersCancelGracePeriod(t *testing.T, b *Bench) {
	s, next := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	wanted, idle := b.acquireAndClaim(t, scopeNamed(t, "wanted"), s), b.acquireAndClaim(t, scopeNamed(t, "idle"), s)
	b.writeWaiters(t, b.newWaiter(next, 0, wanted.Scope))
	silent := loadSession(t, b.Store, s.ID)
	silent.ExpiresAt = b.Start.Now.Add(-time.Millisecond)
	putSession(t, b, silent)
	list := func(grace time.Duration) []scope.Scope {
		out, err := b.Store.Due(t.Context(), grace, 10)
		require.NoError(t, err)
		return out
	}
	require.Equal(t, []scope.Scope{wanted.Scope}, list(time.Hour))
	require.ElementsMatch(t, []scope.Scope{wanted.Scope, idle.Scope}, list(0))
}

func testAheadListsNearestFirst(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "long")
	s := b.openSession(t, "n1", MaxTTL)
	var all []waitqueue.Waiter
	for range 6 {
		all = append(all, b.newWaiter(s, 0, sc))
	}
	all[2] = all[2].Park(sc, "blocked")
	b.writeWaiters(t, append(all, b.newWaiter(s, 0, scopeNamed(t, "other")))...)
	ahead := func(of waitqueue.Waiter, most, limit int) (int, []string) {
		n, nearest, err := b.Store.Ahead(t.Context(), sc, of.Key(), most, limit)
		require.NoError(t, err)
		return n, waiterIDs(nearest...)
	}
	n, nearest := ahead(all[5], 100, 3)
	require.Equal(t, 4, n)
	require.Equal(t, waiterIDs(all[4], all[3], all[1]), nearest)
	n, _ = ahead(all[5], 2, 1)
	require.Equal(t, 2, n, "counted no further than asked")
	n, nearest = ahead(all[0], 100, 3)
	require.Zero(t, n)
	require.Empty(t, nearest)
}

func testDeadlockCandidates(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	one := scopeNamed(t, "one")
	two := scopeNamed(t, "two")
	three := scopeNamed(t, "three")
	held, idle := b.acquireForLineage(t, one, s, "run 1"), b.acquireForLineage(t, three, s, "run 3")
	holder := b.newWaiter(s, 0, two)
	set := b.newWaiter(s, 0, one, two)
	plain := b.newWaiter(s, 0, one)
	free := b.newWaiter(s, 0, one)
	holder.Lineage, free.Lineage = "run 1", "run 2"
	b.writeWaiters(t, holder, set, plain, free)
	waiting, lineageLeases, err := b.Store.Ring(t.Context())
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{holder, set}, waiting)
	require.Equal(t, []lease.Lease{held}, lineageLeases)

	l := b.loadBatch(t, store.Batch{Scopes: []scope.Scope{two}, Lineages: []string{"run 2", "run 9"}})
	require.Empty(t, l.Ring, "neither holds anything")
	require.Empty(t, l.LineageLeases)
	l = b.loadBatch(t, store.Batch{Scopes: []scope.Scope{scopeNamed(t, "four")}, Lineages: []string{"run 3"}})
	require.Equal(t, []waitqueue.Waiter{holder, set}, l.Ring)
	require.ElementsMatch(t, []lease.Lease{held, idle}, l.LineageLeases)

	part, other := b.newWaiter(s, 0, two), b.newWaiter(s, 0, two)
	part.Lineage, other.Lineage = "run 3/deploy/web", "run 33/deploy"
	b.writeWaiters(t, part, other)
	waiting, lineageLeases, err = b.Store.Ring(t.Context())
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{holder, set, part}, waiting, "what the whole holds ends after its part")
	require.ElementsMatch(t, []lease.Lease{held, idle}, lineageLeases)

	large := b.newWaiter(s, 0, one)
	large.ScopeRequests[0].Units = 2
	b.writeWaiters(t, large)
	waiting, _, err = b.Store.Ring(t.Context())
	require.NoError(t, err)
	require.Equal(t, []waitqueue.Waiter{holder, set, part, large}, waiting, "it can block requests that would fit")
}

// acquireForLineage grants a scope to an operation.
func (b *Bench) acquireForLineage(t testing.TB, sc scope.Scope, s lease.Session, lineage string) lease.Lease {
	t.Helper()
	var held lease.Lease
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}, Sessions: []string{s.ID}}, func(l store.Loaded) (store.Changes, error) {
		ch, a := lease.Acquire(leaseFacts(l), exclusivePolicy(), leaseCaseOf(l, sc), lease.AcquireRequest{
			Session:      s.ID,
			Nonce:        s.Nonce,
			LeaseID:      b.nextID("L"),
			Holder:       lease.Holder{Kind: lease.HolderRun, ID: lineage},
			Purpose:      lease.Work,
			Lineage:      lineage,
			Ordinal:      1<<63 + 3,
			Supersedable: true,
			Origin:       lease.Origin{Link: "https://ci.example.com/runs/7", By: "oncall-1"},
		})
		held = *a.Lease
		return toStoreChanges(ch), nil
	}))
	return held
}

func testRouseMakesQueuedScopesDue(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	one := scopeNamed(t, "one")
	two := scopeNamed(t, "two")
	idle := scopeNamed(t, "idle")
	parked, left := b.newWaiter(s, 0, two), b.newWaiter(s, 0, idle)
	parked = parked.Park(two, "frozen")
	b.writeWaiters(t, b.newWaiter(s, 0, one), parked, left)
	b.writeWaiters(t, left.Leave(left.EnqueuedAt, lease.Cancelled, ""))
	require.Empty(t, listDueScopes(t, b))
	require.NoError(t, b.Store.Rouse(t.Context()))
	require.ElementsMatch(t, []scope.Scope{one, two}, listDueScopes(t, b))
}

func testEndedWaitersArePruned(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	sc := scopeNamed(t, "pruned")
	waits := b.newWaiter(s, 0, sc)
	old := b.newWaiter(s, 0, sc)
	young := b.newWaiter(s, 0, sc)
	waits.WaitUntil = b.Start.Now.Add(-3 * time.Hour)
	b.writeWaiters(t, waits, old, young)
	b.writeWaiters(t, old.Leave(b.Start.Now.Add(-2*time.Hour), lease.WaitOver, ""), young.Serve(b.Start.Now))
	require.NoError(t, b.prune(t.Context(), store.Retention{Commands: time.Hour, Ended: time.Hour, Audit: time.Hour}, 100))
	for _, f := range []store.WaiterFilter{{Ended: true}, {Scope: sc, Ended: true}} {
		all, err := b.Store.Waiters(t.Context(), f)
		require.NoError(t, err)
		require.Equal(t, waiterIDs(waits, young), waiterIDs(all...))
	}
}

func testCapacitySlotsRoundTrip(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "fleet")
	s := b.openSession(t, "n1", MaxTTL)
	wide := exclusivePolicy()
	wide.Requirement, wide.Capacity = lease.Capacity, 4
	var granted []lease.Lease
	for _, units := range []int{2, 1, 0} {
		require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}, Sessions: []string{s.ID}}, func(l store.Loaded) (store.Changes, error) {
			ch, a := lease.Acquire(leaseFacts(l), wide, leaseCaseOf(l, sc), lease.AcquireRequest{
				Session:      s.ID,
				Nonce:        s.Nonce,
				LeaseID:      b.nextID("L"),
				Holder:       lease.Holder{Kind: lease.HolderRun, ID: "r"},
				Purpose:      lease.Work,
				Units:        units,
				Beside:       units == 0,
				Lineage:      "run 5",
				Ordinal:      1<<63 + 1,
				Supersedable: true,
			})
			require.Equal(t, lease.Acquired, a.Code, a.Detail)
			granted = append(granted, *a.Lease)
			return toStoreChanges(ch), nil
		}))
	}
	require.Equal(t, [][]int{{0, 1}, {2}, {}}, [][]int{granted[0].Slots, granted[1].Slots, granted[2].Slots})
	granted[0].State = lease.Live
	granted[0].SupersededBy = "run 6"
	granted[0].SupersedeUntil = b.Start.Now.Add(time.Minute)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: granted[:1]}, nil
	}))
	require.Equal(t, granted, b.loadBatch(t, batchOn(sc)).Leases[sc.ID()])
}
