package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

func (w *world) prioritizes(id string, priority int) lease.Answer {
	return w.do(decide.Prioritize(decide.NewPriority{Request: id, Scopes: w.waiters[id].Scopes(), Priority: priority, Actor: "person:oncall-1", Reason: "hotfix"}))[0]
}

func urgent(v *waitqueue.Waiter) { v.Priority = 5 }

func TestANewPriorityMovesARequestInAllOfItsQueues(t *testing.T) {
	t.Parallel()
	w := newWorld()
	x, y := w.scope("x", 1), w.scope("y", 1)
	w.joins("a", "b")
	w.waits("a", nil, x, y)
	w.waits("b", nil, x)
	w.waits("b", nil, y)
	last, _ := w.waits("b", nil, x, y)

	require.Equal(t, lease.InvalidRequest, w.prioritizes(last, waitqueue.MaxPriority+1).Reason)
	require.Equal(t, lease.Done, w.prioritizes(last, 1).Code)
	require.Equal(t, []string{last, last}, []string{w.queue(x)[0].ID, w.queue(y)[0].ID})
	require.Contains(t, w.prioritizes(last, 1).Detail, "has the priority 1 already")
	require.Len(t, w.audit, 2, "one line for each scope")
	require.Equal(t, "request R000004 of run:run-4 from priority 0 to 1: hotfix", w.audit[0].Reason)

	partly := decide.Prioritize(decide.NewPriority{Request: last, Scopes: w.waiters[last].Scopes()[:1], Priority: 9})
	require.Equal(t, lease.InvalidRequest, w.do(partly)[0].Reason, "the other queue is not locked")
	w.now = w.now.Add(2 * time.Hour)
	require.Equal(t, lease.NotWaiting, w.prioritizes(last, 2).Reason)
}

// A set keeps a free scope for itself while it waits for another one.
func TestI9_ANewPriorityFreesAScopeForTheNextRequest(t *testing.T) {
	t.Parallel()
	for _, raise := range []bool{true, false} {
		w := newWorld()
		held, free := w.scope("held", 1), w.scope("free", 1)
		w.joins("a", "b")
		w.waits("a", nil, held)
		set, _ := w.waits("b", urgent, held, free)
		single, _ := w.waits("b", func(v *waitqueue.Waiter) { v.Priority = 1 }, free)
		require.Empty(t, w.held(free))
		if raise {
			w.prioritizes(single, 6)
		} else {
			w.prioritizes(set, 0)
		}
		require.Equal(t, waitqueue.Granted, w.waiters[single].State, "in the same transaction")
	}
}

func TestALoweredRequestOvertakesNobodyBehindTheHeads(t *testing.T) {
	t.Parallel()
	w := newWorld()
	pool := w.scope("pool", 2*store.Heads)
	w.joins("a", "b")
	_, all := w.requests("a", time.Hour, nil, waitqueue.Ask{Scope: pool, Units: 2 * store.Heads})
	w.claims(*all.Lease)
	lowered, _ := w.waits("b", func(v *waitqueue.Waiter) { v.Priority = 9 }, pool)
	for range 2 * store.Heads {
		w.waits("b", urgent, pool)
	}
	w.do(decide.Prioritize(decide.NewPriority{Request: lowered, Scopes: w.waiters[lowered].Scopes()}),
		decide.Release(pool, lease.ReleaseRequest{Ref: ref(*all.Lease), Why: lease.Released}))
	w.follow()
	require.Len(t, w.held(pool), 2*store.Heads)
	require.Equal(t, waitqueue.Waiting, w.waiters[lowered].State)
}

func TestFC107_APriorityThatWouldCloseARingIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld()
	x, y := w.scope("x", 1), w.scope("y", 1)
	w.joins("a", "b", "c")
	w.waits("a", func(v *waitqueue.Waiter) { v.Lineage = "run" }, x)
	w.waits("c", nil, y)
	own, _ := w.waits("a", func(v *waitqueue.Waiter) { v.Lineage, v.Priority = "run", 5 }, y)
	set, _ := w.waits("b", func(v *waitqueue.Waiter) { v.Priority = 1 }, x, y)

	for id, priority := range map[string]int{set: 6, own: 0} {
		a := w.prioritizes(id, priority)
		require.Equal(t, lease.Deadlock, a.Reason, id)
		require.Contains(t, a.Detail, "run -> run:run-4 (R000004)")
		require.Equal(t, own, w.queue(y)[0].ID, "nothing has changed")
	}
	require.Empty(t, w.audit)
	require.Equal(t, lease.Done, w.prioritizes(set, 4).Code)
}
