package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

func (w *world) changePriority(id string, priority int) lease.Answer {
	return w.runActions(decide.Prioritize(decide.NewPriority{Request: id, Scopes: w.waiters[id].Scopes(), Priority: priority, Actor: "person:oncall-1", Reason: "hotfix"}))[0]
}

func withHighPriority(v *waitqueue.Waiter) { v.Priority = 5 }

func TestANewPriorityMovesARequestInAllOfItsQueues(t *testing.T) {
	t.Parallel()
	w := newWorld()
	x, y := w.addScope("x", 1), w.addScope("y", 1)
	w.openSessions("a", "b")
	w.submitWaiting("a", nil, x, y)
	w.submitWaiting("b", nil, x)
	w.submitWaiting("b", nil, y)
	last, _ := w.submitWaiting("b", nil, x, y)

	require.Equal(t, lease.InvalidRequest, w.changePriority(last, waitqueue.MaxPriority+1).Reason)
	require.Equal(t, lease.Done, w.changePriority(last, 1).Code)
	require.Equal(t, []string{last, last}, []string{w.waitersOf(x)[0].ID, w.waitersOf(y)[0].ID})
	require.Contains(t, w.changePriority(last, 1).Detail, "has the priority 1 already")
	require.Len(t, w.audit, 2, "one line for each scope")
	require.Equal(t, "request R000004 of run:run-4 from priority 0 to 1: hotfix", w.audit[0].Reason)

	partly := decide.Prioritize(decide.NewPriority{Request: last, Scopes: w.waiters[last].Scopes()[:1], Priority: 9})
	require.Equal(t, lease.InvalidRequest, w.runActions(partly)[0].Reason, "the other queue is not locked")
	w.now = w.now.Add(2 * time.Hour)
	require.Equal(t, lease.NotWaiting, w.changePriority(last, 2).Reason)
}

// A set keeps a free scope for itself while it waits for another one.
//
// Promise: A new priority moves a request in all of its queues at once, and cannot cause a deadlock.
// Limit: Two changes at the same moment through two replicas can cause a deadlock. The younger request is then refused.
func TestI9_ANewPriorityFreesAScopeForTheNextRequest(t *testing.T) {
	t.Parallel()
	for _, raise := range []bool{true, false} {
		w := newWorld()
		held, free := w.addScope("held", 1), w.addScope("free", 1)
		w.openSessions("a", "b")
		w.submitWaiting("a", nil, held)
		set, _ := w.submitWaiting("b", withHighPriority, held, free)
		single, _ := w.submitWaiting("b", func(v *waitqueue.Waiter) { v.Priority = 1 }, free)
		require.Empty(t, w.leasesOf(free))
		if raise {
			w.changePriority(single, 6)
		} else {
			w.changePriority(set, 0)
		}
		require.Equal(t, waitqueue.Granted, w.waiters[single].State, "in the same transaction")
	}
}

func TestALoweredRequestOvertakesNobodyBehindTheHeads(t *testing.T) {
	t.Parallel()
	w := newWorld()
	pool := w.addScope("pool", 2*store.Heads)
	w.openSessions("a", "b")
	_, all := w.submitRequest("a", time.Hour, nil, waitqueue.ScopeRequest{Scope: pool, Units: 2 * store.Heads})
	w.claimLease(*all.Lease)
	lowered, _ := w.submitWaiting("b", func(v *waitqueue.Waiter) { v.Priority = 9 }, pool)
	for range 2 * store.Heads {
		w.submitWaiting("b", withHighPriority, pool)
	}
	w.runActions(decide.Prioritize(decide.NewPriority{Request: lowered, Scopes: w.waiters[lowered].Scopes()}),
		decide.Release(pool, lease.ReleaseRequest{Ref: refOf(*all.Lease), Why: lease.Released}))
	w.runFollowUps()
	require.Len(t, w.leasesOf(pool), 2*store.Heads)
	require.Equal(t, waitqueue.Waiting, w.waiters[lowered].State)
}

func TestFC107_APriorityThatWouldCloseARingIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld()
	x, y := w.addScope("x", 1), w.addScope("y", 1)
	w.openSessions("a", "b", "c")
	w.submitWaiting("a", func(v *waitqueue.Waiter) { v.Lineage = "run" }, x)
	w.submitWaiting("c", nil, y)
	own, _ := w.submitWaiting("a", func(v *waitqueue.Waiter) { v.Lineage, v.Priority = "run", 5 }, y)
	set, _ := w.submitWaiting("b", func(v *waitqueue.Waiter) { v.Priority = 1 }, x, y)

	for id, priority := range map[string]int{set: 6, own: 0} {
		a := w.changePriority(id, priority)
		require.Equal(t, lease.Deadlock, a.Reason, id)
		require.Contains(t, a.Detail, "run -> run:run-4 (R000004)")
		require.Equal(t, own, w.waitersOf(y)[0].ID, "nothing has changed")
	}
	require.Empty(t, w.audit)
	require.Equal(t, lease.Done, w.changePriority(set, 4).Code)
}
