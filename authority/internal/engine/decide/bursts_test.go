package decide_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The store and the rules copy rows, so their allocations show their cost without a clock. This test is not parallel,
// because the count includes all goroutines.
func TestBursts_CostLessThanQuadratic(t *testing.T) {
	// Each function prepares a burst of n jobs, and returns the step that is measured.
	for name, prepare := range map[string]func(t *testing.T, w *world, n int) func(){
		"shared sets behind a keep": func(t *testing.T, w *world, n int) func() {
			db := w.addScope("db", 1)
			return prepareSetsBehindKeep(t, w, n, func(int) scope.Scope { return db })
		},
		"different shared sets behind a keep": func(t *testing.T, w *world, n int) func() {
			return prepareSetsBehindKeep(t, w, n, func(job int) scope.Scope { return w.addScope(fmt.Sprint("db-", job), 1) })
		},
		"shared jobs beside their keep": prepareJobsBesideKeep,
		"a pool with a reservation":     preparePoolWithReservation,
		"a pool in its grace":           preparePoolInGrace,
		"claims and releases":           prepareClaimsAndReleases,
		"any free device":               prepareDeviceRequests,
		"waiters for any device":        prepareDeviceWaiters,
	} {
		t.Run(name, func(t *testing.T) {
			measure := func(n int) float64 {
				w := newWorld()
				w.openSessions("a", "b")
				run := prepare(t, w, n)
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				run()
				runtime.ReadMemStats(&after)
				return float64(after.TotalAlloc - before.TotalAlloc)
			}
			growth := measure(300) / measure(30)
			t.Logf("ten times the jobs allocate %.1f times as much", growth)
			require.Less(t, growth, 20.0)
		})
	}
}

func TestServe_LeavesGrantsBeyondItsLimitToAFollowUp(t *testing.T) {
	t.Parallel()
	w := newWorld()
	scopes, letStart := w.queueWideSets(30)
	queue := w.waitersOf(scopes[0])

	w.runActions(letStart...)
	require.Equal(t, 17, len(w.leasesOf(scopes[0])), "510 leases")
	require.False(t, w.scopeRecord(scopes[0]).DueAt.IsZero(), "the follow-up can be lost")
	w.requireGrantsInOrder(t, scopes[0], queue)
}

func TestServe_LetsNobodyPassTheWaiterAtItsLimit(t *testing.T) {
	t.Parallel()
	w := newWorld()
	scopes, letStart := w.queueWideSets(30)

	late := w.buildRequest("a", time.Hour, makeShared, askOneUnitEach(scopes[0])...)
	answers := w.runActions(append(letStart, late)...)
	require.Equal(t, lease.Queued, answers[len(letStart)].Code)
}

func TestServe_GrantsAnotherScopeBeyondItsLimit(t *testing.T) {
	t.Parallel()
	w := newWorld()
	_, letStart := w.queueWideSets(30)
	other := w.addScope("other", 1)
	_, held := w.submitWaiting("a", nil, other)
	w.submitWaiting("a", nil, other)

	release := decide.Release(other, lease.ReleaseRequest{Ref: refOf(*held.Lease), Why: lease.Released})
	w.runActions(append(letStart, release)...)
	require.Empty(t, w.waitersOf(other))
}

func TestServe_UnparksOnlyTheFirstSetsOfALongQueue(t *testing.T) {
	t.Parallel()
	w := newWorld()
	scopes, letStart := w.queueWideSets(60)
	w.submitWaiting("a", makeShared, scopes[0]) // is not parked
	queue := w.waitersOf(scopes[0])

	w.runActions(letStart...)
	require.Empty(t, w.waiters[queue[33].ID].Parked, "1,020 scopes")
	require.NotEmpty(t, w.waiters[queue[34].ID].Parked)
	w.requireGrantsInOrder(t, scopes[0], queue)
}

func TestServe_ParksALongQueueInSeveralTransactions(t *testing.T) {
	t.Parallel()
	w := newWorld()
	w.openSessions("a", "b")
	scopes := w.addScopes(1+40*29, 1)
	_, held := w.submitWaiting("a", func(v *waitqueue.Waiter) { v.Lineage = "build" }, scopes[0])
	w.claimLease(*held.Lease)
	w.submitWaiting("a", nil, scopes[0]) // is not parked, so no set gets its turn
	w.submitMany(40, "b", makeShared, func(job int) []scope.Scope {
		own := scopes[1+job*29:][:29]
		return slices.Concat(scopes[:1], own)
	})
	countParked := func() int {
		return len(slices.DeleteFunc(w.waitersOf(scopes[0]), func(v waitqueue.Waiter) bool { return v.Parked == "" }))
	}

	release := decide.Release(scopes[0], lease.ReleaseRequest{Ref: refOf(*held.Lease), Why: lease.Released})
	w.runActions(decide.WithKeep(release, lease.KeepRequest{LeaseID: "keep", For: time.Hour}))
	require.Equal(t, 34, countParked(), "1,020 scopes")
	w.runFollowUpsTogether()
	require.Equal(t, 40, countParked())
}

func TestSetLimit_CountsHoldersAndWaiters(t *testing.T) {
	t.Parallel()
	w := newWorld()
	w.openSessions("a", "b")
	scopes := w.addScopes(50, 1)
	w.submitMany(20, "a", makeShared, always(scopes...))
	w.submitWaiting("a", nil, scopes...)
	w.submitMany(178, "b", makeShared, always(scopes...))

	_, last := w.submitWaiting("b", makeShared, scopes...)
	require.Equal(t, lease.Queued, last.Code)
	_, refused := w.submitWaiting("b", makeShared, scopes...)
	require.Equal(t, lease.QueueFull, refused.Reason)
	require.Contains(t, refused.Detail, "its 50 scopes would have 10050 holders and waiters together, and the limit is 10000")

	_, narrower := w.submitWaiting("b", makeShared, scopes[:49]...)
	require.Equal(t, lease.Queued, narrower.Code)
	_, exclusive := w.submitWaiting("b", nil, scopes...)
	require.Equal(t, lease.Queued, exclusive.Code, "its scopes have one holder at a time")
}

func TestSetLimit_RefusesASetThatNeedNotWait(t *testing.T) {
	t.Parallel()
	w := newWorld()
	w.openSessions("a")
	pools := w.addScopes(64, 200)
	w.submitMany(157, "a", nil, always(pools...))
	require.Len(t, w.leasesOf(pools[0]), 156)

	var batch []decide.Action
	for _, pool := range pools {
		batch = append(batch, decide.Release(pool, lease.ReleaseRequest{Ref: refOf(w.leasesOf(pool)[0]), Why: lease.Released}))
	}
	answers := w.runActions(append(batch, w.buildRequest("a", 0, nil, askOneUnitEach(pools...)...))...)
	require.Equal(t, lease.Acquired, answers[len(pools)].Code)
}

// addScopes adds n scopes with so many units each.
func (w *world) addScopes(n, units int) (scopes []scope.Scope) {
	for i := range n {
		scopes = append(scopes, w.addScope(fmt.Sprint("db-", i), units))
	}
	return scopes
}

// queueWideSets queues n sets of 30 scopes behind a keep. The policies let others pass the sets.
func (w *world) queueWideSets(n int) (scopes []scope.Scope, letStart []decide.Action) {
	w.openSessions("a", "b")
	scopes = append([]scope.Scope{w.keepForBuild()}, w.addScopes(29, 1)...)
	for sc, p := range w.policies {
		p.PassFor = time.Hour
		w.policies[sc] = p
	}
	w.submitMany(n, "b", func(v *waitqueue.Waiter) {
		makeShared(v)
		w.copyPassFor(v)
	}, always(scopes...))
	giveBack := decide.GiveBack(scopes[0], lease.GiveBackRequest{Session: "a", Nonce: "nonce-a", Lineage: "build"})
	return scopes, []decide.Action{giveBack, decide.Serve(scopes)}
}

func TestDevices_GoToTheFirstRequestsOfABatch(t *testing.T) {
	t.Parallel()
	const devices = 20
	w := newWorld()
	w.openSessions("a")
	queue := w.addLab(devices)
	w.submitMany(3*devices, "a", askAnyDevice, always(queue))

	for round := range 3 {
		var releases []decide.Action
		var holders, want []string
		for i, sc := range slices.DeleteFunc(w.listScopes(), device.IsQueue) {
			held := w.leasesOf(sc)
			require.Len(t, held, 1)
			holders = append(holders, held[0].Holder.ID)
			want = append(want, fmt.Sprint("run-", round*devices+i+1))
			releases = append(releases, decide.Release(sc, lease.ReleaseRequest{Ref: refOf(held[0]), Why: lease.Released}))
		}
		require.ElementsMatch(t, want, holders)
		w.runActions(releases...)
		w.runFollowUpsTogether()
	}
}

// submitMany submits n requests of a session in one transaction.
func (w *world) submitMany(n int, session string, change func(*waitqueue.Waiter), asksOf func(job int) []scope.Scope) {
	var batch []decide.Action
	for job := range n {
		batch = append(batch, w.buildRequest(session, time.Hour, change, askOneUnitEach(asksOf(job)...)...))
	}
	w.runActions(batch...)
}

func always(scopes ...scope.Scope) func(int) []scope.Scope {
	return func(int) []scope.Scope { return scopes }
}

func makeLive(v *waitqueue.Waiter) { v.Live = true }

func makeShared(v *waitqueue.Waiter) { v.Options.Shared = true }

// keepForBuild keeps a new scope for the lineage "build".
func (w *world) keepForBuild() scope.Scope {
	sc := w.addScope("api", 1)
	_, a := w.submitWaiting("a", func(v *waitqueue.Waiter) { v.Lineage = "build" }, sc)
	w.claimLease(*a.Lease)
	release := decide.Release(sc, lease.ReleaseRequest{Ref: refOf(*a.Lease), Why: lease.Released})
	w.runActions(decide.WithKeep(release, lease.KeepRequest{LeaseID: "keep", For: time.Hour}))
	return sc
}

// requireGrantsInOrder runs the follow-ups. Then all requests of queue must hold sc, with rising epochs.
func (w *world) requireGrantsInOrder(t *testing.T, sc scope.Scope, queue []waitqueue.Waiter) {
	w.runFollowUpsTogether()
	held := w.leasesOf(sc)
	require.Len(t, held, len(queue))
	for i, l := range held {
		require.Equal(t, queue[i].Holder, l.Holder)
	}
}

func prepareSetsBehindKeep(t *testing.T, w *world, n int, otherScopeOf func(job int) scope.Scope) func() {
	sc := w.keepForBuild()
	return func() {
		w.submitMany(n, "b", makeShared, func(job int) []scope.Scope { return []scope.Scope{sc, otherScopeOf(job)} })
		queue := w.waitersOf(sc)
		require.Len(t, queue, n)
		w.runActions(decide.GiveBack(sc, lease.GiveBackRequest{Session: "a", Nonce: "nonce-a", Lineage: "build"}))
		w.requireGrantsInOrder(t, sc, queue)
	}
}

func prepareJobsBesideKeep(t *testing.T, w *world, n int) func() {
	sc := w.keepForBuild()
	return func() {
		w.submitMany(n, "b", func(v *waitqueue.Waiter) {
			v.Options.Shared = true
			v.IfKept = true
			v.Lineage = "build/" + v.ID
		}, always(sc))
		require.Len(t, w.leasesOf(sc), n+1)
	}
}

func preparePoolWithReservation(t *testing.T, w *world, n int) func() {
	sc := w.addScope("pool", n)
	_, a := w.submitRequest("a", 0, nil, waitqueue.ScopeRequest{Scope: sc, Units: n})
	w.reservations["P"] = reservation.Reservation{
		ID:        "P",
		Kind:      reservation.Units,
		On:        sc.String(),
		Units:     1,
		Hard:      true,
		StartsAt:  w.now.Add(time.Hour),
		ExpiresAt: w.now.Add(2 * time.Hour),
		State:     reservation.Pending,
	}
	w.submitMany(n, "b", nil, always(sc))
	queue := w.waitersOf(sc)
	return func() {
		w.releaseLease(*a.Lease)
		w.requireGrantsInOrder(t, sc, queue)
	}
}

func preparePoolInGrace(t *testing.T, w *world, n int) func() {
	sc := w.addScope("pool", n)
	w.submitMany(n, "a", makeLive, always(sc))
	w.submitMany(n, "b", nil, always(sc))
	queue := w.waitersOf(sc)
	lost := w.sessions["a"]
	lost.Grace = time.Hour
	lost.ExpiresAt = w.now.Add(-time.Minute)
	w.sessions["a"] = lost
	return func() {
		w.runActions(decide.Serve([]scope.Scope{sc}))
		w.requireGrantsInOrder(t, sc, queue)
	}
}

func prepareClaimsAndReleases(t *testing.T, w *world, n int) func() {
	sc := w.addScope("api", 1)
	w.submitMany(n, "a", makeShared, always(sc))
	var claims, releases []decide.Action
	for _, l := range w.leasesOf(sc) {
		claims = append(claims, decide.Claim(sc, refOf(l)))
		releases = append(releases, decide.Release(sc, lease.ReleaseRequest{Ref: refOf(l), Why: lease.Released}))
	}
	return func() {
		w.runActions(claims...)
		w.runActions(releases...)
		require.Empty(t, w.leasesOf(sc))
	}
}

// addLab adds n devices of one model, and returns their queue.
func (w *world) addLab(n int) scope.Scope {
	var entries []inventory.Entry
	for i := range n {
		sc := w.addScopeOfKind(scope.Device, fmt.Sprint("board-", i), 1)
		entries = append(entries, inventory.Entry{Scope: sc.String(), Labels: map[string]string{"model": "a"}})
	}
	devices, _ := inventory.Parse(entries)
	lab := inventory.New(devices)
	queue := lab.QueueOf(devices[0])
	w.policies[queue] = policy
	w.decider.Devices = decide.Devices{
		Free:     inventory.NewFreeList(lab),
		PolicyOf: w.decider.Policies, MayAcquire: func(string, scope.Scope) error { return nil },
	}
	return queue
}

func askAnyDevice(v *waitqueue.Waiter) {
	v.Devices = []waitqueue.DeviceRequest{{Labels: "model=a", Lease: "L" + v.ID}}
}

func prepareDeviceRequests(t *testing.T, w *world, n int) func() {
	queue := w.addLab(n)
	return func() {
		w.submitMany(n, "a", askAnyDevice, always(queue))
		require.Len(t, w.leases, n)
	}
}

func prepareDeviceWaiters(t *testing.T, w *world, n int) func() {
	queue := w.addLab(n)
	w.submitMany(n, "a", askAnyDevice, always(queue))
	var releases []decide.Action
	for _, l := range w.leases {
		releases = append(releases, decide.Release(l.Scope, lease.ReleaseRequest{Ref: refOf(l), Why: lease.Released}))
	}
	w.submitMany(n, "b", askAnyDevice, always(queue))
	require.Len(t, w.waitersOf(queue), n)
	return func() {
		w.runActions(releases...)
		w.runFollowUpsTogether()
		require.Empty(t, w.waitersOf(queue))
	}
}
