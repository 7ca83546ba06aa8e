package decide_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// crowd is a scope whose only holder keeps many requests waiting.
type crowd struct {
	*world
	scope  scope.Scope
	holder lease.Lease
}

// newCrowd has n waiters for one unit each of a pool. With a capacity of 1 they are shared requests.
func newCrowd(n, capacity int) crowd {
	w := newWorld()
	sc := w.addScope("staging", capacity)
	w.openSessions("a", "b")
	_, a := w.submitRequest("a", time.Hour, nil, waitqueue.ScopeRequest{Scope: sc, Units: capacity})
	w.claimLease(*a.Lease)
	first, _ := w.submitWaiting("b", func(v *waitqueue.Waiter) { v.Options.Shared = capacity == 1 }, sc)
	for i := 1; i < n; i++ {
		v := w.waiters[first]
		v.ID = fmt.Sprintf("S%06d", i)
		v.ScopeRequests = []waitqueue.ScopeRequest{{Scope: sc, Units: 1, Lease: "L" + v.ID}}
		w.waiters[v.ID] = v
	}
	rec := w.records[sc.ID()]
	rec.Queued = n
	w.records[sc.ID()] = rec
	return crowd{world: w, scope: sc, holder: *a.Lease}
}

func (c crowd) releaseAndServe() {
	c.releaseLease(c.holder)
	c.runFollowUps()
}

// The rules copy rows, so their allocations show their cost without a clock. This test is not parallel, because the
// count includes all goroutines.
func TestServe_GrantsManyWaitersInLessThanQuadraticCost(t *testing.T) {
	for name, capacity := range map[string]int{"shared": 1, "pool": 2000} {
		t.Run(name, func(t *testing.T) {
			costPerGrant := func(n int) float64 {
				c := newCrowd(n, capacity)
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				c.releaseAndServe()
				runtime.ReadMemStats(&after)
				require.Len(t, c.leasesOf(c.scope), n)
				return float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
			}
			// The ratio is about 1 for a linear cost, and nearly 10 for a quadratic one.
			require.Less(t, costPerGrant(1000)/costPerGrant(100), 2.0)
		})
	}
}

func TestServe_GrantsManyWaitersInOrderUpToTheLimit(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ capacity, granted, firstSlot int }{
		"shared": {capacity: 1, granted: 1000, firstSlot: 1 << 20},
		"pool":   {capacity: 300, granted: 300},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCrowd(tc.granted+20, tc.capacity)
			queue := c.waitersOf(c.scope)
			version := c.sessions["b"].SetVersion

			c.releaseAndServe()
			held := c.leasesOf(c.scope)
			require.Len(t, held, tc.granted)
			for i, l := range held {
				require.Equal(t, queue[i].ScopeRequests[0].Lease, l.ID)
				require.Equal(t, c.holder.Epoch+epoch.Epoch(i+1), l.Epoch)
				require.Equal(t, []int{tc.firstSlot + i}, l.Slots)
			}
			require.EqualValues(t, tc.granted, c.sessions["b"].SetVersion-version)
			require.Equal(t, 20, c.records[c.scope.ID()].Queued)
		})
	}
}

func TestServe_StopsSharedGrantsAtADeployment(t *testing.T) {
	t.Parallel()
	c := newCrowd(200, 1)
	deployment := c.waitersOf(c.scope)[150]
	deployment.Options.Shared = false
	c.waiters[deployment.ID] = deployment

	c.releaseAndServe()
	require.Len(t, c.leasesOf(c.scope), 150)
	require.Equal(t, deployment.ID, c.waitersOf(c.scope)[0].ID)
}

func BenchmarkGrantWaiters(b *testing.B) {
	for _, tc := range []struct{ waiters, capacity int }{{100, 1}, {1000, 1}, {200, 2000}, {2000, 2000}} {
		b.Run(fmt.Sprintf("waiters=%d/capacity=%d", tc.waiters, tc.capacity), func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				c := newCrowd(tc.waiters, tc.capacity)
				b.StartTimer()
				c.releaseAndServe()
			}
		})
	}
}
