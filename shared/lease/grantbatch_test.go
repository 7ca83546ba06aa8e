package lease_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestGrantBatch_DecidesAsOnAllLeases(t *testing.T) {
	t.Parallel()
	poolWithGaps := func(t *testing.T) *testbed {
		b := setupWithFullPool(t, 30, lease.FreeAfter)
		b.c.Leases = slices.DeleteFunc(b.c.Leases, func(l lease.Lease) bool { return l.Slots[0]%3 != 1 })
		return b
	}
	loweredPool := func(t *testing.T) *testbed {
		b := poolWithGaps(t)
		b.policy.Capacity = 16
		return b
	}
	for name, setup := range map[string]func(*testing.T) *testbed{
		"a pool with gaps":      poolWithGaps,
		"a lowered capacity":    loweredPool,
		"shared near the limit": func(t *testing.T) *testbed { return setupWithSharedHolders(t, sharedLimit-5) },
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			batch := b.facts.BeginGrantBatch(b.policy, b.c)
			require.NotNil(t, batch)
			before := len(b.c.Leases)
			for i := range 40 {
				r := lease.AcquireRequest{Session: "b", LeaseID: fmt.Sprint("N", i), Purpose: lease.Work, Units: 1 + i%3}
				r.Options.Shared = i%2 == 0
				requireSameDecision(b, batch, r)
			}
			all, err := batch.Finish(b.c.Scope)
			require.NoError(t, err)
			require.Equal(t, b.c.Leases, all)
			require.Greater(t, len(all), before)
		})
	}
}

// requireSameDecision decides r on all leases and on the short case, and applies a grant to both.
func requireSameDecision(b *testbed, batch *lease.GrantBatch, r lease.AcquireRequest) {
	short := batch.ShortCase(b.c.Scope)
	short.Sessions = b.c.Sessions
	wantRefusal, isAdmitted := b.facts.Admit(b.policy, b.c, r)
	refusal, _ := b.facts.Admit(b.policy, short, r)
	require.Equal(b.t, wantRefusal, refusal)
	if !isAdmitted {
		return
	}
	want, _ := b.facts.Grant(b.policy, b.c, b.c.Sessions[r.Session], r)
	got, _ := b.facts.Grant(b.policy, short, b.c.Sessions[r.Session], r)
	require.Equal(b.t, want, got)
	require.True(b.t, batch.Add(got.Leases[0], short.Apply(got)))
	b.c = b.c.Apply(want)
}

func TestGrantBatch_NeedsPlainLeases(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testbed){
		"expired":         func(b *testbed) { b.silenceHolders(0) },
		"in grace":        func(b *testbed) { b.silenceHolders(time.Hour) },
		"blocked":         func(b *testbed) { b.c.Scope.State = lease.Blocked },
		"a contradiction": func(b *testbed) { b.c.Leases[2].Slots = b.c.Leases[1].Slots },
	} {
		t.Run(name, func(t *testing.T) {
			b := setupWithSharedHolders(t, 3)
			change(b)
			require.Nil(t, b.facts.BeginGrantBatch(b.policy, b.c))
		})
	}
}

func TestGrantBatch_FinishFindsTwoOwnersOfASlot(t *testing.T) {
	t.Parallel()
	b := setupWithSharedHolders(t, 3)
	batch := b.facts.BeginGrantBatch(b.policy, b.c)
	twin := b.c.Leases[2]
	twin.ID = "twin"
	batch.Add(twin, batch.ShortCase(b.c.Scope))

	_, err := batch.Finish(b.c.Scope)
	require.ErrorContains(t, err, "(I1)")
}
