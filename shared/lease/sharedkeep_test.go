package lease_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// startTest asks for the scope as a shared job that demands a keep. name is its part of the lineage.
func (b *testbed) startTest(name string) lease.Answer {
	b.t.Helper()
	r := newSharedRequest(name)
	r.Lineage = pipeline + "/" + name
	r.IfKept = true
	return b.requestLease("b", r)
}

// setupWithTestBesideKeep has a keep for an hour, and the shared lease api of its pipeline on node b.
func setupWithTestBesideKeep(t *testing.T) (b *testbed, keep, test lease.Lease) {
	b, _ = setupWithKeep(t)
	keep = b.c.Leases[0]
	a := b.startTest("api")
	require.Equal(t, lease.Acquired, a.Code, a.Detail)
	return b, keep, *a.Lease
}

func TestShared_RunsBesideTheKeepOfItsPipeline(t *testing.T) {
	t.Parallel()
	b, keep, api := setupWithTestBesideKeep(t)
	ui := b.startTest("ui").Lease
	require.True(t, api.IsShared())
	require.Empty(t, b.c.Contradiction())

	other := newSharedRequest("other")
	other.Lineage = pipeline + "0/api"
	require.Equal(t, keep.Holder, b.requestLease("a", other).Holder.Holder)
	require.True(t, b.startJob("a", "next", pipeline, ifKept).Holder.Shared)

	b.releaseLease("b", api.ID, api.Epoch, lease.Released, 0)
	b.releaseLease("b", ui.ID, ui.Epoch, lease.CallerGone, 1)
	require.Equal(t, []lease.Lease{keep}, b.c.Leases)
	require.Equal(t, lease.Acquired, b.startJob("a", "next", pipeline, ifKept).Code)
}

func TestShared_OutlastsItsKeep(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testbed, lease.Lease){
		"runs out":       func(b *testbed, _ lease.Lease) { b.advanceClockAndRenew(2 * time.Hour); b.settleScope() },
		"given back":     func(b *testbed, _ lease.Lease) { b.giveBack("a", pipeline) },
		"force-released": func(b *testbed, keep lease.Lease) { b.forceRelease(keep.Epoch, false) },
		"superseded": func(b *testbed, keep lease.Lease) {
			b.applyChange(b.facts.Supersede(b.policy, b.c, keep, "run newer"), lease.Answer{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, keep, test := setupWithTestBesideKeep(t)

			end(b, keep)

			require.Len(t, b.c.Leases, 1)
			require.Equal(t, test.ID, b.c.Leases[0].ID)
			require.Equal(t, lease.Live, b.c.Leases[0].State)
			require.Equal(t, lease.Busy, b.startJob("a", "other", "other", nil).Code)
			require.Equal(t, lease.NotKept, b.startTest("api/retry").Reason)
		})
	}
}

func TestShared_BesideAKeepPassesASoftReservation(t *testing.T) {
	t.Parallel()
	b, _, _ := setupWithTestBesideKeep(t)
	b.makeReservation(reservation.Reservation{ID: "p"}, time.Second, time.Hour)
	b.advanceClock(2 * time.Second)

	require.Equal(t, lease.Acquired, b.startTest("ui").Code)
}

func TestShared_OnlyItsOwnEarlierKeepIsNoContradiction(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(keep, test *lease.Lease) []lease.Lease{
		"another pipeline": func(_, test *lease.Lease) []lease.Lease { test.Lineage = pipeline + "0"; return nil },
		"no lineage":       func(_, test *lease.Lease) []lease.Lease { test.Lineage = ""; return nil },
		"a job":            func(keep, _ *lease.Lease) []lease.Lease { keep.Holder.Kind = lease.HolderRun; return nil },
		"not shared":       func(_, test *lease.Lease) []lease.Lease { test.Slots = []int{1}; return nil },
		"a later keep": func(keep, test *lease.Lease) []lease.Lease {
			keep.Epoch, test.Epoch = test.Epoch, keep.Epoch
			return nil
		},
		"a stranger too": func(keep, test *lease.Lease) []lease.Lease {
			return []lease.Lease{{ID: "S", Epoch: keep.Epoch - 1, Slots: []int{test.Slots[0] + 1}}}
		},
		"an owner too": func(keep, _ *lease.Lease) []lease.Lease {
			return []lease.Lease{{ID: "L", Epoch: keep.Epoch - 1, Slots: []int{0}, Lineage: pipeline}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, keep, test := setupWithTestBesideKeep(t)
			more := change(&keep, &test)
			b.c.Leases = slices.Concat([]lease.Lease{keep, test}, more)

			require.NotEmpty(t, b.c.Contradiction())
			_, err := lease.Validate(b.c, lease.Change{})
			require.ErrorContains(t, err, "(I1)")
		})
	}
}

func TestShared_LostGrantIsNoRivalOfItsKeep(t *testing.T) {
	t.Parallel()
	b, keep, test := setupWithTestBesideKeep(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.loseData(true)
	b.facts.Failover = true
	b.c.Leases = []lease.Lease{keep}

	require.Equal(t, lease.Claimed, b.reclaimLost(test).Code)
	require.Len(t, b.c.Leases, 2)
}
