package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// releaseAndDelegate releases the one lease of the scope, and returns the delegations that follow it.
func (b *testbed) releaseAndDelegate(id string, uses int) []lease.Lease {
	l := b.c.Leases[0]
	ch, a := lease.Release(b.facts, b.policy, b.c, lease.ReleaseRequest{Ref: b.leaseRef(l.Session, l.ID, l.Epoch), Why: lease.Released})
	a = b.applyChange(lease.Delegate(b.facts, b.policy, b.c, ch, a, lease.DelegationRequest{LeaseID: id, Uses: uses}))
	require.Equal(b.t, lease.Done, a.Code)
	return a.More
}

func setupDelegation(t *testing.T) (*testbed, lease.Lease) {
	b := setup(t)
	b.policy.OnUncleanEnd, b.policy.Delegate = lease.FreeAfter, time.Minute
	b.registerNodes("a", "b")
	before := b.acquireAndClaim("a", "first")
	d := b.releaseAndDelegate("delegation", 16)[0]
	require.Equal(t, []epoch.Epoch{before + 1, before + 17}, []epoch.Epoch{d.FirstEpoch(), d.Epoch})
	return b, d
}

func TestADelegationIsRenewedUnlessSomethingIsInItsWay(t *testing.T) {
	b, d := setupDelegation(t)
	next := b.releaseAndDelegate("next", 1<<30)[0]
	require.Greater(t, next.FirstEpoch(), d.Epoch)
	require.EqualValues(t, lease.MaxDelegatedUses, next.Epoch-next.FirstEpoch())

	for name, obstruct := range map[string]func(*testbed){
		"off":         func(b *testbed) { b.policy.Delegate = 0 },
		"reconcile":   func(b *testbed) { b.policy.OnUncleanEnd = lease.ReconcileAfter },
		"max_hold":    func(b *testbed) { b.policy.MaxHold = time.Hour },
		"confine":     func(b *testbed) { b.policy.ConfinedOnly = true },
		"capacity":    func(b *testbed) { b.policy.Requirement, b.policy.Capacity = lease.Capacity, 2 },
		"waiter":      func(b *testbed) { b.c.Scope.Queued = 1 },
		"switchover":  func(b *testbed) { b.facts.Switchover = true },
		"expired":     func(b *testbed) { b.advanceClock(ttl) },
		"recalled":    func(b *testbed) { b.applyChange(b.facts.Recall(b.c, "reload"), lease.Answer{}) },
		"last epochs": func(b *testbed) { b.c.Scope.Epoch = 4<<epoch.CounterBits - 10 },
		"later freeze": func(b *testbed) {
			b.c.Reservations = []reservation.Reservation{{Kind: reservation.Freeze, State: reservation.Pending, StartsAt: start.Add(time.Minute), ExpiresAt: start.Add(time.Hour)}}
		},
	} {
		b, _ := setupDelegation(t)
		obstruct(b)
		require.Empty(t, b.releaseAndDelegate("next", 16), name)
	}
}

func TestI2_OnlyOneUseOfTheBlockIsConverted(t *testing.T) {
	b, d := setupDelegation(t)
	convert := func(session, id string, e epoch.Epoch) lease.Code {
		return b.applyChange(lease.Convert(b.facts, b.policy, b.c, b.leaseRef(session, d.ID, d.Epoch), lease.Use{Lease: id, Epoch: e})).Code
	}
	first := d.FirstEpoch()
	require.Equal(t, lease.Rejected, convert("a", "use", first-1))
	require.Equal(t, lease.Rejected, convert("a", "use", d.Epoch))
	require.Equal(t, lease.Lost, convert("b", "use", first))
	require.Equal(t, lease.Claimed, convert("a", "use", first))
	require.Equal(t, lease.Claimed, convert("a", "use", first), "a retry")
	require.Equal(t, lease.Lost, convert("a", "other", first+1))
	require.Equal(t, "use", b.acquireLease("b", "next").Holder.Lease)
}

func TestFC84_AnyEpochOfItsBlockForcesTheReleaseOfADelegation(t *testing.T) {
	b, d := setupDelegation(t)
	require.Equal(t, lease.WrongEpoch, b.forceRelease(d.FirstEpoch()-1, false).Reason)
	require.Equal(t, lease.IsDraining, b.forceRelease(d.FirstEpoch()+3, false).Code)
	require.Equal(t, lease.Busy, b.acquireLease("b", "next").Code)
}

func TestAnExpiredDelegationLeavesANewEpochAndNamesItsGap(t *testing.T) {
	b, d := setupDelegation(t)
	b.advanceClock(ttl + lockDelay)
	b.settleScope()
	require.Contains(t, b.audit[len(b.audit)-1].Reason, "uses of this delegation are unknown")
	require.Equal(t, lease.VersionConflict, lease.Admissible(b.policy, b.c, lease.AcquireRequest{Session: "b", Purpose: lease.Work, Expected: &d.Epoch}).Reason)
}
