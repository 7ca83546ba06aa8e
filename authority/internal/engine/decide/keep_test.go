package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

func jobOf(pipeline string) func(*waitqueue.Waiter) {
	return func(v *waitqueue.Waiter) { v.Lineage = pipeline }
}

// plans runs the first job of a pipeline, and returns its lease before the release.
func (w *world) plans(pipeline string, sc scope.Scope) lease.Lease {
	_, a := w.waits("a", jobOf(pipeline), sc)
	return *w.claims(*a.Lease).Lease
}

func (w *world) keeps(l lease.Lease, d time.Duration) lease.Answer {
	release := decide.Release(l.Scope, lease.ReleaseRequest{Ref: ref(l), Why: lease.Released})
	return w.do(decide.WithKeep(release, lease.KeepRequest{LeaseID: "keep-" + l.ID, For: d}))[0]
}

// crowds adds more urgent requests than a transaction loads, and returns the first.
func (w *world) crowds(sc scope.Scope) string {
	for range store.Heads + 2 {
		w.waits("c", func(v *waitqueue.Waiter) { v.Priority = waitqueue.MaxPriority }, sc)
	}
	return w.queue(sc)[0].ID
}

func TestTheNextJobOfAPipelineGoesBeforeAllWhoWait(t *testing.T) {
	for _, mode := range []lease.Mode{lease.ModeQueue, lease.ModeRejectNew, lease.ModeCancelPrevious} {
		w := newWorld()
		w.joins("a", "b", "c")
		prod := w.scope("prod", 1)
		plan := w.plans("p77", prod)
		first := w.crowds(prod)
		p := w.policies[prod]
		p.QueueLimit = len(w.queue(prod))
		w.policies[prod] = p

		w.keeps(plan, time.Hour)
		_, apply := w.waits("b", func(v *waitqueue.Waiter) { v.Lineage, v.IfKept, v.Mode = "p77", true, mode }, prod)
		require.Equal(t, lease.Acquired, apply.Code, "%s: %s", mode, apply.Detail)
		require.Len(t, w.queue(prod), p.QueueLimit, "it has replaced nobody")

		w.releases(*apply.Lease)
		require.Equal(t, waitqueue.Granted, w.waiters[first].State)
	}
}

func TestAJobThatWaitsAlreadyGetsWhatItsPipelineKeeps(t *testing.T) {
	w := newWorld()
	w.joins("a", "b", "c")
	prod, dns := w.scope("prod", 1), w.scope("dns", 1)
	plan := w.plans("p77", prod)
	first := w.crowds(prod)
	successor, a := w.waits("b", func(v *waitqueue.Waiter) { v.Lineage, v.Heir = "p77", true }, prod, dns)
	require.Equal(t, lease.Queued, a.Code)

	w.keeps(plan, time.Hour)
	w.follow()
	require.Equal(t, waitqueue.Granted, w.waiters[successor].State)
	require.Equal(t, waitqueue.Waiting, w.waiters[first].State)
}

func TestAJobThatDemandsAKeepWaitsForItsPipelineInEveryMode(t *testing.T) {
	for _, mode := range []lease.Mode{lease.ModeRejectNew, lease.ModeCancelPrevious} {
		w := newWorld()
		w.joins("a", "b", "c")
		prod := w.scope("prod", 1)
		_, a := w.waits("a", func(v *waitqueue.Waiter) { v.Lineage, v.Supersedable = "p77", true }, prod)
		running := *w.claims(*a.Lease).Lease
		other, _ := w.waits("c", func(v *waitqueue.Waiter) { v.Supersedable = true }, prod)

		next, a := w.waits("b", func(v *waitqueue.Waiter) { v.Lineage, v.Heir, v.IfKept, v.Mode = "p77", true, true, mode }, prod)
		require.Equal(t, lease.Queued, a.Code, "%s: %s", mode, a.Detail)
		require.Empty(t, w.held(prod)[0].SupersededBy)

		w.keeps(running, time.Hour)
		require.Equal(t, waitqueue.Granted, w.waiters[next].State)
		require.Equal(t, waitqueue.Waiting, w.waiters[other].State)
	}
}

func TestAJobThatWaitsForItsPipelineIsRefusedWhenNothingIsKept(t *testing.T) {
	w := newWorld()
	w.joins("a", "b")
	prod := w.scope("prod", 1)
	plan := w.plans("p77", prod)
	successor, a := w.waits("b", func(v *waitqueue.Waiter) { v.Lineage, v.Heir, v.IfKept = "p77", true, true }, prod)
	require.Equal(t, lease.Queued, a.Code)

	w.releases(plan)
	require.Equal(t, lease.NotKept, w.waiters[successor].Reason)
}

func TestI9_AKeepThatRunsOutGoesToTheFirstWhoWaits(t *testing.T) {
	w := newWorld()
	w.joins("a", "c")
	prod := w.scope("prod", 1)
	w.keeps(w.plans("p77", prod), 5*time.Second)
	first := w.crowds(prod)
	w.sweep()
	require.Equal(t, waitqueue.Waiting, w.waiters[first].State)

	w.now = w.now.Add(5 * time.Second)
	w.sweep()
	require.Equal(t, waitqueue.Granted, w.waiters[first].State)
}

func TestI8_TheNextJobWaitsForAFurtherScopeAndNotForItsOwnKeep(t *testing.T) {
	w := newWorld()
	w.joins("a", "b", "c")
	prod, dns := w.scope("prod", 1), w.scope("dns", 1)
	w.keeps(w.plans("p77", prod), time.Hour)
	_, busy := w.waits("c", nil, dns)
	both, _ := w.waits("c", nil, prod, dns)

	apply, a := w.waits("b", jobOf("p77"), prod, dns)
	require.Equal(t, lease.Queued, a.Code, a.Detail)
	require.True(t, w.held(prod)[0].IsKeep())

	w.releases(*busy.Lease)
	w.follow()
	require.Equal(t, waitqueue.Granted, w.waiters[apply].State)
	require.Equal(t, waitqueue.Waiting, w.waiters[both].State)
}

func TestFC107_TwoPipelinesThatWaitForEachOthersKeepAreARing(t *testing.T) {
	w := newWorld()
	w.joins("a", "b", "c")
	prod, dns := w.scope("prod", 1), w.scope("dns", 1)
	w.keeps(w.plans("p77", prod), time.Hour)
	w.keeps(w.plans("p78", dns), time.Hour)

	_, a := w.waits("b", jobOf("p77"), prod, dns)
	require.Equal(t, lease.Queued, a.Code, a.Detail)
	_, a = w.waits("c", jobOf("p78"), prod, dns)
	require.Equal(t, lease.Deadlock, a.Reason)
	require.Contains(t, a.Detail, "p78 -> p77 -> p78")
}
