package decide_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestI9_WhoeverFreesAScopeGrantsItOn(t *testing.T) {
	t.Parallel()
	w := newWorld()
	prod := w.addScope("prod", 1)
	w.openSessions("a", "b")
	_, first := w.submitWaiting("a", nil, prod)
	require.Equal(t, lease.Acquired, first.Code)
	id, a := w.submitWaiting("b", nil, prod)
	require.Equal(t, lease.Queued, a.Code)
	require.Equal(t, "run-1", a.Holder.Holder.ID, "it is told for whom it waits")
	before := w.sessions["b"].SetVersion
	w.claimLease(*first.Lease)
	require.Equal(t, lease.Done, w.releaseLease(*first.Lease).Code)
	require.Equal(t, waitqueue.Granted, w.waiters[id].State, "in the transaction of the release")
	require.Greater(t, w.leasesOf(prod)[0].Epoch, epochOf(first))
	require.Greater(t, w.sessions["b"].SetVersion, before, "its sidecar finds it in its set")
}

// Field case FC-31: The newest push evicted the run that was waiting (default concurrency of GitHub Actions).
// Here: In queue mode waiters are granted in their order. A request beyond the limit is refused when it is made.
func TestFC31_HundredWaitersAreGrantedInTheirOrder(t *testing.T) {
	t.Parallel()
	w := newWorld()
	prod := w.addScope("prod", 1)
	w.openSessions("a")
	_, held := w.submitWaiting("a", nil, prod)
	var want, got []string
	for range 100 {
		w.now = w.now.Add(time.Millisecond)
		id, a := w.submitWaiting("a", nil, prod)
		require.Equal(t, lease.Queued, a.Code)
		want = append(want, id)
	}
	l := *held.Lease
	for range want {
		w.releaseLease(l)
		l = w.leasesOf(prod)[0]
		i := slices.IndexFunc(want, func(id string) bool { return w.waiters[id].ScopeRequests[0].Lease == l.ID })
		got = append(got, want[i])
	}
	require.Equal(t, want, got)
	require.Zero(t, w.scopeRecord(prod).Queued)
}

func TestFC31_AFullQueueRefusesAtSubmitAndEvictsNobody(t *testing.T) {
	t.Parallel()
	w := newWorld()
	prod := w.addScope("prod", 1)
	p := w.policies[prod]
	p.QueueLimit = 2
	w.policies[prod] = p
	w.openSessions("a")
	w.submitWaiting("a", nil, prod)
	w.submitWaiting("a", nil, prod)
	w.submitWaiting("a", nil, prod)
	_, a := w.submitWaiting("a", nil, prod)
	require.Equal(t, lease.QueueFull, a.Reason)
	require.Equal(t, "the queue of acme/custom:prod is full: 2 requests wait, and the limit is 2", a.Detail)
	require.Len(t, w.waitersOf(prod), 2)
}

// Field case FC-01: A waiter got the lock although its session had expired in the queue
// (https://github.com/etcd-io/etcd/issues/11456, https://github.com/etcd-io/etcd/issues/9921).
// Here: The granting transaction checks the waiter's session. The waiter of an expired session is never granted.
func TestFC01_AWaiterWhoseSessionExpiredIsNeverGranted(t *testing.T) {
	t.Parallel()
	w := newWorld()
	prod := w.addScope("prod", 1)
	w.openSessions("a", "gone", "c")
	_, held := w.submitWaiting("a", nil, prod)
	late, _ := w.submitWaiting("gone", nil, prod)
	next, _ := w.submitWaiting("c", nil, prod)
	w.claimLease(*held.Lease)
	w.now = w.now.Add(16 * time.Second)
	w.sessions["a"], w.sessions["c"] = renewedSession(w, "a"), renewedSession(w, "c")
	w.releaseLease(*held.Lease)
	require.Equal(t, lease.SessionExpired, w.waiters[late].Reason)
	require.Equal(t, waitqueue.Granted, w.waiters[next].State)
	require.Equal(t, w.now.Add(policy.ClaimTimeout), w.leasesOf(prod)[0].ClaimBy, "its time starts at the grant")
}

func renewedSession(w *world, id string) lease.Session {
	s := w.sessions[id]
	s.ExpiresAt = w.now.Add(s.TTL)
	return s
}

// Field case FC-15: A slot was granted, its work never started, and the slot stayed taken
// (https://github.com/opsmill/infrahub/issues/9856).
// Here: A grant that is not claimed in time goes to the next waiter. With on_unclean_end: free, a grant needs no claim,
// so a grant to a dead node ends with that node's session.
func TestFC15_AnUnclaimedGrantGoesToTheNextWaiter(t *testing.T) {
	t.Parallel()
	w := newWorld()
	prod := w.addScope("prod", 1)
	w.openSessions("a", "b")
	w.submitWaiting("a", nil, prod) // never claimed
	id, _ := w.submitWaiting("b", nil, prod)
	w.now = w.now.Add(policy.ClaimTimeout)
	w.sendHeartbeats("a", "b")
	w.sweepDueScopes()
	require.Equal(t, waitqueue.Granted, w.waiters[id].State)
}

// Field case FC-36: A cancelled waiter later got a lock that nobody released
// (https://github.com/concourse/pool-resource/issues/20).
// Here: If a cancellation and a grant happen at the same moment, exactly one of them takes effect.
func TestFC36_CancelAgainstGrantIsExactlyOneOfTheTwo(t *testing.T) {
	t.Parallel()
	for _, cancelFirst := range []bool{true, false} {
		w := newWorld()
		prod := w.addScope("prod", 1)
		w.openSessions("a", "b")
		_, held := w.submitWaiting("a", nil, prod)
		id, _ := w.submitWaiting("b", nil, prod)
		cancel := decide.Cancel([]scope.Scope{prod}, "b", "nonce-b", id)
		release := decide.Release(prod, lease.ReleaseRequest{Ref: refOf(*held.Lease), Why: lease.Released})
		if cancelFirst {
			got := w.runActions(cancel, release)
			require.Equal(t, lease.Done, got[0].Code)
			require.Empty(t, w.leasesOf(prod))
			continue
		}
		w.runActions(release)
		require.Equal(t, lease.AlreadyEnded, w.runActions(cancel)[0].Code)
		require.Len(t, w.leasesOf(prod), 1, "it was granted, and has to be released")
	}
}

func TestWaitTimeoutNeverSteals(t *testing.T) {
	t.Parallel()
	w := newWorld()
	prod := w.addScope("prod", 1)
	w.openSessions("a", "b")
	_, held := w.submitWaiting("a", nil, prod)
	w.claimLease(*held.Lease)
	id, _ := w.submitRequest("b", 5*time.Second, nil, askOneUnitEach(prod)...)
	w.now = w.now.Add(5 * time.Second)
	w.sendHeartbeats("a", "b")
	w.sweepDueScopes()
	require.Equal(t, lease.WaitOver, w.waiters[id].Reason)
	require.Equal(t, held.Lease.ID, w.leasesOf(prod)[0].ID)
	require.Zero(t, w.scopeRecord(prod).Queued)
}

func TestI8_ASetIsGrantedWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	w := newWorld()
	x, y := w.addScope("x", 1), w.addScope("y", 1)
	w.openSessions("a", "b")
	_, held := w.submitWaiting("a", nil, y)
	set, a := w.submitWaiting("b", nil, x, y)
	require.Equal(t, lease.Queued, a.Code)
	require.Empty(t, w.leasesOf(x), "nothing is held while it waits")
	_, other := w.submitRequest("a", 0, nil, askOneUnitEach(x)...)
	require.Equal(t, lease.Busy, other.Code, "its place in the queue of x is kept")
	w.releaseLease(*held.Lease)
	require.Equal(t, waitqueue.Waiting, w.waiters[set].State, "the release has not locked x")
	require.Contains(t, w.again, w.waiters[set].Scopes(), "somebody who locks both is asked to look")
	require.Equal(t, store.AtOnce(), w.scopeRecord(y).DueAt, "and if that is forgotten, the sweeper looks, whatever the clock says (FC-24)")
	w.sweepDueScopes()
	require.Len(t, w.leasesOf(x), 1)
	require.Len(t, w.leasesOf(y), 1)
	require.True(t, w.scopeRecord(y).DueAt.IsZero())
}

// Field case FC-14: A capacity counter leaked when a pod was evicted
// (https://github.com/kestra-io/kestra/issues/14356). A late release pushed another counter over its limit
// (https://github.com/rails/solid_queue/issues/761).
// Here: Units in use are counted from leases. A release of an old lease changes nothing.
func TestFC14_UnitsAreCountedFromLeases(t *testing.T) {
	t.Parallel()
	w := newWorld()
	pool := w.addScope("pool", 4)
	w.openSessions("a")
	_, two := w.submitRequest("a", 0, nil, waitqueue.ScopeRequest{Scope: pool, Units: 2})
	_, one := w.submitRequest("a", 0, nil, waitqueue.ScopeRequest{Scope: pool, Units: 1})
	require.Equal(t, []int{0, 1}, two.Lease.Slots)
	require.Equal(t, []int{2}, one.Lease.Slots)
	_, tooMany := w.submitRequest("a", 0, nil, waitqueue.ScopeRequest{Scope: pool, Units: 2})
	require.Equal(t, lease.Busy, tooMany.Code)
	w.releaseLease(*two.Lease)
	require.Equal(t, lease.AlreadyEnded, w.releaseLease(*two.Lease).Code, "a late repeat frees nothing more")
	_, again := w.submitRequest("a", 0, nil, waitqueue.ScopeRequest{Scope: pool, Units: 3})
	require.Equal(t, []int{0, 1, 3}, again.Lease.Slots, "lowest free first")
	_, never := w.submitRequest("a", time.Hour, nil, waitqueue.ScopeRequest{Scope: pool, Units: 5})
	require.Equal(t, lease.NeverFits, never.Reason)
}

func TestFC16_FC40_ALoweredCapacityEvictsNobodyAndARaisedOneWakes(t *testing.T) {
	t.Parallel()
	w := newWorld()
	pool := w.addScope("pool", 3)
	w.openSessions("a")
	for range 3 {
		_, a := w.submitRequest("a", 0, nil, askOneUnitEach(pool)...)
		w.claimLease(*a.Lease)
	}
	id, _ := w.submitWaiting("a", nil, pool)
	big, _ := w.submitRequest("a", time.Hour, nil, waitqueue.ScopeRequest{Scope: pool, Units: 3})
	w.addScope("pool", 2)
	w.runActions(decide.Serve([]scope.Scope{pool}))
	require.Len(t, w.leasesOf(pool), 3, "over capacity, nobody is evicted")
	w.releaseLease(w.leasesOf(pool)[0])
	require.Equal(t, waitqueue.Waiting, w.waiters[id].State, "2 of 2 are in use")
	w.addScope("pool", 4)
	w.runActions(decide.Serve([]scope.Scope{pool}))
	require.Equal(t, waitqueue.Granted, w.waiters[id].State)
	w.addScope("pool", 2)
	w.runActions(decide.Serve([]scope.Scope{pool}))
	require.Equal(t, lease.NeverFits, w.waiters[big].Reason, "what can never fit is refused")
}

func TestAParkedWaiterHoldsUpNobodyAndComesBack(t *testing.T) {
	t.Parallel()
	w := newWorld()
	x, y := w.addScope("x", 1), w.addScope("y", 1)
	w.openSessions("a", "b")
	_, held := w.submitWaiting("a", nil, x)
	set, _ := w.submitWaiting("b", nil, x, y)
	behind, _ := w.submitWaiting("a", nil, x)
	closed := w.scopeRecord(y)
	closed.State, closed.Reason = lease.Blocked, "lease L1 ended: expired"
	w.records[y.ID()] = closed
	w.releaseLease(*held.Lease)
	w.runFollowUps()
	require.Equal(t, lease.ScopeBlocked, w.waiters[set].ParkedFor)
	require.Regexp(t, "^blocked: .*lease L1 ended: expired", w.waiters[set].Parked, "older sidecars read the reason before the colon")
	require.Equal(t, waitqueue.Granted, w.waiters[behind].State)
	closed = w.scopeRecord(y)
	closed.State = lease.Open
	closed.Reason = ""
	closed.DueAt = w.now // as Rouse marks it
	w.records[y.ID()] = closed
	w.runActions(decide.Serve([]scope.Scope{y}))
	w.runFollowUps()
	require.Empty(t, w.waiters[set].Parked)
	w.releaseLease(w.leasesOf(x)[0])
	w.runFollowUps()
	require.Equal(t, waitqueue.Granted, w.waiters[set].State)
}

// Nobody is passed over because a transaction has seen only the heads of a
// queue.
func TestNobodyOvertakesWhomATransactionHasNotSeen(t *testing.T) {
	t.Parallel()
	w := newWorld()
	pool := w.addScope("pool", 2*store.Heads+4)
	w.openSessions("a")
	_, all := w.submitRequest("a", 0, nil, waitqueue.ScopeRequest{Scope: pool, Units: 2*store.Heads + 4})
	var ids []string
	for range 2 * store.Heads {
		id, _ := w.submitWaiting("a", nil, pool)
		ids = append(ids, id)
	}
	w.releaseLease(*all.Lease)
	_, late := w.submitRequest("a", 0, nil, waitqueue.ScopeRequest{Scope: pool, Units: 1})
	require.Equal(t, lease.Busy, late.Code, "eight others go first")
	w.runFollowUps()
	for _, id := range ids {
		require.Equal(t, waitqueue.Granted, w.waiters[id].State)
	}
	_, late = w.submitRequest("a", 0, nil, waitqueue.ScopeRequest{Scope: pool, Units: 1})
	require.Equal(t, lease.Acquired, late.Code)
}

func TestPriorityGoesFirstWithinItsBound(t *testing.T) {
	t.Parallel()
	w := newWorld()
	prod := w.addScope("prod", 1)
	w.openSessions("a")
	_, held := w.submitWaiting("a", nil, prod)
	early, _ := w.submitWaiting("a", nil, prod)
	w.now = w.now.Add(time.Second)
	urgent, _ := w.submitWaiting("a", func(v *waitqueue.Waiter) { v.Priority = 1 }, prod)
	w.releaseLease(*held.Lease)
	require.Equal(t, waitqueue.Granted, w.waiters[urgent].State)
	require.Equal(t, waitqueue.Waiting, w.waiters[early].State, fmt.Sprint(w.waiters[early].Reason))
}

func TestWhoIsParkedIsOutOfTheWayInAllOfItsQueues(t *testing.T) {
	t.Parallel()
	w := newWorld()
	y := w.addScope("y", 1)
	closes := w.addScope("closes", 1)
	q := w.addScope("q", 1)
	p := w.policies[closes]
	p.OnUncleanEnd = lease.ReconcileAfter
	w.policies[closes] = p
	w.openSessions("a", "b")
	_, held := w.submitWaiting("a", nil, closes)
	w.claimLease(*held.Lease)
	first, _ := w.submitWaiting("b", nil, y, closes)
	w.now = w.now.Add(time.Millisecond)
	second, a := w.submitWaiting("b", nil, y, q)
	require.Equal(t, lease.Queued, a.Code)
	w.runActions(decide.Release(closes, lease.ReleaseRequest{Ref: refOf(*held.Lease), Why: lease.Released, Quiescence: lease.Quiescence{Unknown: 1}}))
	w.sweepDueScopes()
	require.Contains(t, w.waiters[first].Parked, "blocked")
	require.Equal(t, waitqueue.Granted, w.waiters[second].State)
}

func TestFC01_ASetThatIsOverHoldsUpNobody(t *testing.T) {
	t.Parallel()
	for name, ends := range map[string]func(*world, string){
		"session": func(w *world, _ string) { s := w.sessions["b"]; s.ExpiresAt = w.now; w.sessions["b"] = s },
		"wait":    func(w *world, id string) { v := w.waiters[id]; v.WaitUntil = w.now; w.waiters[id] = v },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			x, y := w.addScope("x", 1), w.addScope("y", 1)
			w.openSessions("a", "b", "c")
			w.submitWaiting("a", nil, x)
			set, _ := w.submitWaiting("b", nil, x, y)
			w.now = w.now.Add(time.Millisecond)
			next, a := w.submitWaiting("c", nil, y)
			require.Equal(t, lease.Queued, a.Code)
			w.runFollowUps() // nothing is due any more but what time makes so
			ends(w, set)
			w.now = w.now.Add(time.Second)
			w.sweepDueScopes()
			require.Equal(t, waitqueue.Left, w.waiters[set].State)
			require.Equal(t, waitqueue.Granted, w.waiters[next].State)
		})
	}
}

func TestWhoeverWaitsBehindOthersIsToldInTime(t *testing.T) {
	t.Parallel()
	w := newWorld()
	prod := w.addScope("prod", 1)
	w.openSessions("a")
	w.submitWaiting("a", nil, prod)
	first, _ := w.submitWaiting("a", nil, prod)
	w.now = w.now.Add(time.Millisecond)
	second, _ := w.submitRequest("a", time.Second, nil, askOneUnitEach(prod)...)
	w.now = w.now.Add(time.Second)
	w.sweepDueScopes()
	require.Equal(t, waitqueue.Waiting, w.waiters[first].State)
	require.Equal(t, lease.WaitOver, w.waiters[second].Reason)
}

// A set whose node could not renew during an expiry pause is checked a second
// later. A request for one of its scopes meanwhile must not take that away.
func TestI9_ATimerForASetOutlivesWhoeverLocksOneOfItsScopes(t *testing.T) {
	t.Parallel()
	w := newWorld()
	x, y := w.addScope("x", 1), w.addScope("y", 1)
	w.openSessions("a", "b")
	_, held := w.submitWaiting("a", nil, x)
	w.claimLease(*held.Lease)
	set, _ := w.submitWaiting("b", nil, x, y)
	silent := w.sessions["b"]
	silent.ExpiresAt = w.now.Add(-time.Second)
	w.sessions["b"], w.paused = silent, true
	w.releaseLease(*held.Lease)
	w.runFollowUps()
	require.Equal(t, waitqueue.Waiting, w.waiters[set].State)
	for _, sc := range []scope.Scope{x, y} {
		_, a := w.submitRequest("a", 0, nil, askOneUnitEach(sc)...)
		require.Equal(t, lease.Busy, a.Code)
	}
	w.again = nil
	w.paused, w.now = false, w.now.Add(2*time.Second)
	w.sessions["b"] = renewedSession(w, "b")
	w.sweepDueScopes()
	require.Equal(t, waitqueue.Granted, w.waiters[set].State)
}

// A sidecar takes an answer that grants, and is one version newer than its set, for a change that it
// knows completely. A second answer about one grant would hide what has ended between the two.
func TestFC90_ARequestThatIsSentTwiceIsGrantedOnce(t *testing.T) {
	t.Parallel()
	w := newWorld()
	w.openSessions("a", "b")
	wanted, other := w.addScope("wanted", 1), w.addScope("other", 1)
	w.submitWaiting("b", nil, wanted)
	w.submitWaiting("a", nil, other)
	w.claimLease(w.leasesOf(other)[0])
	id, queued := w.submitWaiting("a", nil, wanted)
	require.Equal(t, lease.Queued, queued.Code)
	again := decide.Submit(decide.Submission{Waiter: w.waiters[id], Nonce: "nonce-a", Wait: time.Hour})
	held, newcomer := w.leasesOf(wanted)[0], w.waiters[id]
	newcomer.ID = "R-new"
	newcomer.Session = "b"
	newcomer.Node = "node-b"
	newcomer.ScopeRequests = []waitqueue.ScopeRequest{{Scope: wanted, Units: 1, Lease: "L-new"}}
	answers := w.runActions(
		decide.Release(wanted, lease.ReleaseRequest{Ref: refOf(held), Why: lease.Released}),
		decide.Submit(decide.Submission{Waiter: newcomer, Nonce: "nonce-b", Wait: time.Hour}), again, // it serves the queue first
		decide.ForceRelease(other, lease.ForceReleaseRequest{Epoch: w.leasesOf(other)[0].Epoch, Actor: "person:op2", Reason: "stuck"}), again,
	)
	require.Equal(t, lease.Queued, answers[2].Code, answers[2].Detail)
	require.Equal(t, lease.Queued, answers[4].Code, answers[4].Detail)
	require.Equal(t, "a", w.leasesOf(wanted)[0].Session, "the set says so")
}
