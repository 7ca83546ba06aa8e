package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func jobOf(pipeline string) func(*waitqueue.Waiter) {
	return func(v *waitqueue.Waiter) { v.Lineage = pipeline }
}

// runFirstJob runs the first job of a pipeline, and returns its lease before the release.
func (w *world) runFirstJob(pipeline string, sc scope.Scope) lease.Lease {
	_, a := w.submitWaiting("a", jobOf(pipeline), sc)
	return *w.claimLease(*a.Lease).Lease
}

func (w *world) releaseWithKeep(l lease.Lease, d time.Duration) lease.Answer {
	release := decide.Release(l.Scope, lease.ReleaseRequest{Ref: refOf(l), Why: lease.Released})
	return w.runActions(decide.WithKeep(release, lease.KeepRequest{LeaseID: "keep-" + l.ID, For: d}))[0]
}

// addUrgentWaiters adds more urgent requests than a transaction loads, and returns the first.
func (w *world) addUrgentWaiters(sc scope.Scope) string {
	for range store.Heads + 2 {
		w.submitWaiting("c", func(v *waitqueue.Waiter) { v.Priority = waitqueue.MaxPriority }, sc)
	}
	return w.waitersOf(sc)[0].ID
}

func TestTheNextJobOfAPipelineGoesBeforeAllWhoWait(t *testing.T) {
	for _, mode := range []lease.Mode{lease.ModeQueue, lease.ModeRejectNew, lease.ModeCancelPrevious} {
		w := newWorld()
		w.openSessions("a", "b", "c")
		prod := w.addScope("prod", 1)
		plan := w.runFirstJob("p77", prod)
		first := w.addUrgentWaiters(prod)
		p := w.policies[prod]
		p.QueueLimit = len(w.waitersOf(prod))
		w.policies[prod] = p

		w.releaseWithKeep(plan, time.Hour)
		_, apply := w.submitWaiting("b", func(v *waitqueue.Waiter) {
			v.Lineage = "p77"
			v.IfKept = true
			v.Mode = mode
		}, prod)
		require.Equal(t, lease.Acquired, apply.Code, "%s: %s", mode, apply.Detail)
		require.Len(t, w.waitersOf(prod), p.QueueLimit, "it has replaced nobody")

		w.releaseLease(*apply.Lease)
		require.Equal(t, waitqueue.Granted, w.waiters[first].State)
	}
}

func TestAJobThatWaitsAlreadyGetsWhatItsPipelineKeeps(t *testing.T) {
	w := newWorld()
	w.openSessions("a", "b", "c")
	prod, dns := w.addScope("prod", 1), w.addScope("dns", 1)
	plan := w.runFirstJob("p77", prod)
	first := w.addUrgentWaiters(prod)
	successor, a := w.submitWaiting("b", func(v *waitqueue.Waiter) { v.Lineage, v.Heir = "p77", true }, prod, dns)
	require.Equal(t, lease.Queued, a.Code)

	w.releaseWithKeep(plan, time.Hour)
	w.runFollowUps()
	require.Equal(t, waitqueue.Granted, w.waiters[successor].State)
	require.Equal(t, waitqueue.Waiting, w.waiters[first].State)
}

func TestAJobThatDemandsAKeepWaitsForItsPipelineInEveryMode(t *testing.T) {
	for _, mode := range []lease.Mode{lease.ModeRejectNew, lease.ModeCancelPrevious} {
		w := newWorld()
		w.openSessions("a", "b", "c")
		prod := w.addScope("prod", 1)
		_, a := w.submitWaiting("a", func(v *waitqueue.Waiter) { v.Lineage, v.Supersedable = "p77", true }, prod)
		running := *w.claimLease(*a.Lease).Lease
		other, _ := w.submitWaiting("c", func(v *waitqueue.Waiter) { v.Supersedable = true }, prod)

		next, a := w.submitWaiting("b", func(v *waitqueue.Waiter) {
			v.Lineage = "p77"
			v.Heir = true
			v.IfKept = true
			v.Mode = mode
		}, prod)
		require.Equal(t, lease.Queued, a.Code, "%s: %s", mode, a.Detail)
		require.Empty(t, w.leasesOf(prod)[0].SupersededBy)

		w.releaseWithKeep(running, time.Hour)
		require.Equal(t, waitqueue.Granted, w.waiters[next].State)
		require.Equal(t, waitqueue.Waiting, w.waiters[other].State)
	}
}

func TestAJobThatWaitsForItsPipelineIsRefusedWhenNothingIsKept(t *testing.T) {
	w := newWorld()
	w.openSessions("a", "b")
	prod := w.addScope("prod", 1)
	plan := w.runFirstJob("p77", prod)
	successor, a := w.submitWaiting("b", func(v *waitqueue.Waiter) {
		v.Lineage = "p77"
		v.Heir = true
		v.IfKept = true
	}, prod)
	require.Equal(t, lease.Queued, a.Code)

	w.releaseLease(plan)
	require.Equal(t, lease.NotKept, w.waiters[successor].Reason)
}

func TestI9_AKeepThatRunsOutGoesToTheFirstWhoWaits(t *testing.T) {
	w := newWorld()
	w.openSessions("a", "c")
	prod := w.addScope("prod", 1)
	w.releaseWithKeep(w.runFirstJob("p77", prod), 5*time.Second)
	first := w.addUrgentWaiters(prod)
	w.sweepDueScopes()
	require.Equal(t, waitqueue.Waiting, w.waiters[first].State)

	w.now = w.now.Add(5 * time.Second)
	w.sweepDueScopes()
	require.Equal(t, waitqueue.Granted, w.waiters[first].State)
}

func TestI8_TheNextJobWaitsForAFurtherScopeAndNotForItsOwnKeep(t *testing.T) {
	w := newWorld()
	w.openSessions("a", "b", "c")
	prod, dns := w.addScope("prod", 1), w.addScope("dns", 1)
	w.releaseWithKeep(w.runFirstJob("p77", prod), time.Hour)
	_, busy := w.submitWaiting("c", nil, dns)
	both, _ := w.submitWaiting("c", nil, prod, dns)

	apply, a := w.submitWaiting("b", jobOf("p77"), prod, dns)
	require.Equal(t, lease.Queued, a.Code, a.Detail)
	require.True(t, w.leasesOf(prod)[0].IsKeep())

	w.releaseLease(*busy.Lease)
	w.runFollowUps()
	require.Equal(t, waitqueue.Granted, w.waiters[apply].State)
	require.Equal(t, waitqueue.Waiting, w.waiters[both].State)
}

func TestFC107_TwoPipelinesThatWaitForEachOthersKeepAreARing(t *testing.T) {
	w := newWorld()
	w.openSessions("a", "b", "c")
	prod, dns := w.addScope("prod", 1), w.addScope("dns", 1)
	w.releaseWithKeep(w.runFirstJob("p77", prod), time.Hour)
	w.releaseWithKeep(w.runFirstJob("p78", dns), time.Hour)

	_, a := w.submitWaiting("b", jobOf("p77"), prod, dns)
	require.Equal(t, lease.Queued, a.Code, a.Detail)
	_, a = w.submitWaiting("c", jobOf("p78"), prod, dns)
	require.Equal(t, lease.Deadlock, a.Reason)
	require.Contains(t, a.Detail, "p78 -> p77 -> p78")
}
