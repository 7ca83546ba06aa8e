package lease_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

const sharedLimit = 1000

// setupWithHolders has n live leases of node a, each like the grant of first, and the node b.
func setupWithHolders(t *testing.T, n int, first lease.AcquireRequest, change func(*lease.Policy)) *testbed {
	t.Helper()
	b := setup(t)
	change(&b.policy)
	b.registerNodes("a", "b")
	a := b.requestLease("a", first)
	require.Equal(t, lease.Acquired, a.Code, a.Detail)
	b.c.Leases = nil
	for i := range n {
		l := *a.Lease
		l.ID = fmt.Sprint("H", i)
		l.State = lease.Live
		l.Epoch += epoch.Epoch(i)
		l.Slots = []int{l.Slots[0] + i}
		b.c.Leases = append(b.c.Leases, l)
		b.c.Scope.Epoch = l.Epoch
	}
	return b
}

func setupWithSharedHolders(t *testing.T, n int) *testbed {
	return setupWithHolders(t, n, newSharedRequest("S"), func(*lease.Policy) {})
}

// setupWithFullPool has n holders of one unit each.
func setupWithFullPool(t *testing.T, n int, onUncleanEnd lease.OnUncleanEnd) *testbed {
	return setupWithHolders(t, n, lease.AcquireRequest{LeaseID: "U"}, func(p *lease.Policy) {
		p.Requirement = lease.Capacity
		p.Capacity = n
		p.OnUncleanEnd = onUncleanEnd
	})
}

// silenceHolders lets the session of node a expire, with a grace.
func (b *testbed) silenceHolders(grace time.Duration) {
	s := b.c.Sessions["a"]
	s.Grace = grace
	s.ExpiresAt = b.facts.Now.Add(-2 * lockDelay)
	b.c.Sessions["a"] = s
}

func measureAllocatedBytes(run func()) float64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return float64(after.TotalAlloc - before.TotalAlloc)
}

// The rules copy rows, so their allocations show their cost without a clock. This test is not parallel, because the
// count includes all goroutines.
func TestRules_EndManyHoldersInLessThanQuadraticCost(t *testing.T) {
	const few, many = 25, 400
	settle := func(b *testbed) {
		b.silenceHolders(0)
		b.settleScope()
	}
	takeAll := func(b *testbed) {
		b.silenceHolders(time.Hour)
		a := b.requestLease("b", lease.AcquireRequest{LeaseID: "L1", Units: b.policy.Slots()})
		require.Equal(b.t, lease.Acquired, a.Code, a.Detail)
	}
	forget := func(b *testbed) { b.applyChange(b.facts.Forget(b.policy, b.c, "a restore"), lease.Answer{}) }
	quarantine := func(b *testbed) { b.applyChange(b.facts.Quarantine(b.policy, b.c, "two owners"), lease.Answer{}) }
	freePool := func(t *testing.T, n int) *testbed { return setupWithFullPool(t, n, lease.FreeAfter) }
	checkedPool := func(t *testing.T, n int) *testbed { return setupWithFullPool(t, n, lease.ReconcileAfter) }

	for name, tc := range map[string]struct {
		setup func(*testing.T, int) *testbed
		end   func(*testbed)
	}{
		"shared leases expire":               {setupWithSharedHolders, settle},
		"a grant ends shared ones in grace":  {setupWithSharedHolders, takeAll},
		"the leases of a pool expire":        {freePool, settle},
		"the leases of a pool block it":      {checkedPool, settle},
		"a grant ends those of a whole pool": {freePool, takeAll},
		"a data loss":                        {setupWithSharedHolders, forget},
		"a quarantine":                       {setupWithSharedHolders, quarantine},
	} {
		t.Run(name, func(t *testing.T) {
			costPerHolder := func(n int) float64 {
				b := tc.setup(t, n)
				cost := measureAllocatedBytes(func() { tc.end(b) })
				for _, l := range b.c.Leases {
					require.True(t, l.Session == "b" || l.State == lease.Draining, "lease %s goes on", l.ID)
				}
				return cost / float64(n)
			}
			// The ratio is about 2 for n log n, and 16 for a quadratic cost.
			require.Less(t, costPerHolder(many)/costPerHolder(few), 5.0)
		})
	}
}

func TestGrant_EndsAsFewLeasesInGraceAsItNeeds(t *testing.T) {
	t.Parallel()
	const holders = 20
	for units := 1; units <= holders; units++ {
		t.Run(fmt.Sprint(units, " units"), func(t *testing.T) {
			b := setupWithFullPool(t, holders, lease.FreeAfter)
			b.silenceHolders(time.Hour)

			a := b.requestLease("b", lease.AcquireRequest{LeaseID: "L1", Units: units})
			require.Equal(t, lease.Acquired, a.Code, a.Detail)
			require.Len(t, b.ended, units)
		})
	}
}

// The first four ends make room, and the fifth would block the scope.
func TestGrant_EndsLeasesInGraceUpToOneThatBlocksTheScope(t *testing.T) {
	t.Parallel()
	b := setupWithSharedHolders(t, 10)
	for i := 4; i < len(b.c.Leases); i++ {
		b.c.Leases[i].Slots = nil // it runs beside the others
	}
	b.silenceHolders(time.Hour)

	a := b.acquireLease("b", "L1")
	require.Equal(t, lease.Acquired, a.Code, a.Detail)
	require.Len(t, b.ended, 4)
}

func TestSettle_RaisesTheSetVersionForEachLease(t *testing.T) {
	t.Parallel()
	b := setupWithSharedHolders(t, 3)
	b.silenceHolders(0)
	before := b.c.Sessions["a"].SetVersion

	ch := b.facts.Settle(b.policy, b.c)
	require.Len(t, ch.Sessions, 1)
	require.Equal(t, before+3, ch.Sessions[0].SetVersion)
	require.Equal(t, before, b.c.Sessions["a"].SetVersion, "the rule has changed its input")
}

func TestShared_WaitsAtTheLimitOfHolders(t *testing.T) {
	t.Parallel()
	b := setupWithSharedHolders(t, sharedLimit-1)
	last := b.holdShared("a", "last")

	busy := b.requestLease("b", newSharedRequest("further"))
	require.Equal(t, lease.Busy, busy.Code)
	require.Equal(t, lease.NoReason, busy.Reason, "a release helps, so it is no pause")
	require.Contains(t, busy.Detail, "limit of 1000 shared holders")
	require.Empty(t, b.acquireLease("b", "L1").Detail, "a deployment does not wait for the limit")

	b.releaseLease("a", last.ID, last.Epoch, lease.Released, 0)
	b.holdShared("b", "further")
}

func TestShared_EndsOneLeaseInGraceAtTheLimit(t *testing.T) {
	t.Parallel()
	b := setupWithSharedHolders(t, sharedLimit)
	b.silenceHolders(time.Hour)

	b.holdShared("b", "further")
	require.Len(t, b.ended, 1)
}
