package lease_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestHolderIndex_DecidesAsOnAllLeases(t *testing.T) {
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
	inGrace := func(b *testbed) *testbed {
		b.silenceHolders(time.Hour)
		return b
	}
	reservedPoolInGrace := func(t *testing.T) *testbed {
		b := inGrace(setupWithFullPool(t, 30, lease.FreeAfter))
		b.c.Reservations = []reservation.Reservation{{
			ID:        "P",
			Kind:      reservation.Units,
			On:        b.c.Scope.Scope.String(),
			Units:     5,
			StartsAt:  b.facts.Now.Add(-time.Minute),
			ExpiresAt: b.facts.Now.Add(time.Hour),
			State:     reservation.Active,
		}}
		return b
	}
	for name, setup := range map[string]func(*testing.T) *testbed{
		"a pool with gaps":             poolWithGaps,
		"a lowered capacity":           loweredPool,
		"a full pool in grace":         func(t *testing.T) *testbed { return inGrace(setupWithFullPool(t, 30, lease.FreeAfter)) },
		"a reserved pool in grace":     reservedPoolInGrace,
		"shared near the limit":        func(t *testing.T) *testbed { return setupWithSharedHolders(t, sharedLimit-5) },
		"shared at the limit in grace": func(t *testing.T) *testbed { return inGrace(setupWithSharedHolders(t, sharedLimit)) },
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			index := b.facts.IndexHolders(b.policy, b.c)
			require.NotNil(t, index)
			before := b.c.Scope.Epoch
			for i := range 40 {
				r := lease.AcquireRequest{Session: "b", LeaseID: fmt.Sprint("N", i), Purpose: lease.Work, Units: 1 + i%3}
				r.Options.Shared = i%2 == 0
				requireSameDecision(b, index, r)
			}
			all, err := index.Finish(b.c.Scope)
			require.NoError(t, err)
			require.Equal(t, b.c.Leases, all)
			require.Greater(t, b.c.Scope.Epoch, before)
		})
	}
}

// requireSameDecision decides r on all leases and on the short case, and applies a grant to both.
func requireSameDecision(b *testbed, index *lease.HolderIndex, r lease.AcquireRequest) {
	short := index.ShortenForRequest(b.c, r)
	wantRefusal, isAdmitted := b.facts.Admit(b.policy, b.c, r)
	refusal, _ := b.facts.Admit(b.policy, short, r)
	require.Equal(b.t, wantRefusal, refusal)
	if !isAdmitted {
		return
	}
	want, _ := b.facts.Grant(b.policy, b.c, b.c.Sessions[r.Session], r)
	got, _ := b.facts.Grant(b.policy, short, b.c.Sessions[r.Session], r)
	require.Equal(b.t, want, got)
	require.True(b.t, index.Apply(got, short.Apply(got)))
	b.c = b.c.Apply(want)
}

func TestIndexHolders_NeedsASettledScope(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testbed){
		"expired":         func(b *testbed) { b.silenceHolders(0) },
		"blocked":         func(b *testbed) { b.c.Scope.State = lease.Blocked },
		"a contradiction": func(b *testbed) { b.c.Leases[2].Slots = b.c.Leases[1].Slots },
	} {
		t.Run(name, func(t *testing.T) {
			b := setupWithSharedHolders(t, 3)
			change(b)
			require.Nil(t, b.facts.IndexHolders(b.policy, b.c))
		})
	}
}

func TestHolderIndex_FinishFindsTwoOwnersOfASlot(t *testing.T) {
	t.Parallel()
	b := setupWithSharedHolders(t, 3)
	index := b.facts.IndexHolders(b.policy, b.c)
	twin := b.c.Leases[2]
	twin.ID = "twin"
	ch := lease.Change{Leases: []lease.Lease{twin}}
	index.Apply(ch, index.ShortenForLease(b.c, twin.ID).Apply(ch))

	_, err := index.Finish(b.c.Scope)
	require.ErrorContains(t, err, "(I1)")
}
