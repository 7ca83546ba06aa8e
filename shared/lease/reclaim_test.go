package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// setupWithHolder has node a hold L1.
func setupWithHolder(t *testing.T) (*testbed, epoch.Epoch) {
	b := setup(t)
	b.registerNodes("a", "b")
	return b, b.acquireAndClaim("a", "L1")
}

func (b *testbed) loseData(failover bool) {
	b.facts.Generation++
	b.facts.Pause = lease.Pause{Whole: true}
	f := b.facts
	f.Failover = failover
	b.applyChange(f.Forget(b.policy, b.c, "a replica is missing"), lease.Answer{})
}

func (b *testbed) reclaimLease(session string, e epoch.Epoch) lease.Answer {
	return b.applyChange(lease.Reclaim(b.facts, b.policy, b.c, b.leaseRef(session, "L1", e)))
}

func TestAReclaimedLeaseOutlastsThePauseAndItsScopeReopens(t *testing.T) {
	t.Parallel()
	b, e := setupWithHolder(t)
	b.loseData(true)
	b.loseData(true)
	require.Equal(t, lease.Lost, b.reclaimLease("b", e).Code, "another session")
	b.advanceClock(maxTTL) // the store has missed the renewals
	require.Equal(t, lease.Claimed, b.reclaimLease("a", e).Code)
	require.Equal(t, lease.Claimed, b.reclaimLease("a", e).Code, "a retry")
	require.Equal(t, lease.Blocked, b.c.Scope.State)

	b.passTimeInPause(maxTTL + lockDelay)
	b.sendHeartbeat("a", 0)
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Done, b.applyChange(lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, b.c.Scope)).Code)
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
	require.Equal(t, lease.Done, b.releaseLease("a", "L1", e, lease.Released, 0).Code)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
}

func TestALeaseThatMustEndCannotBeReclaimed(t *testing.T) {
	t.Parallel()
	for name, happen := range map[string]func(*testbed, epoch.Epoch){
		"a restore":                      func(b *testbed, _ epoch.Epoch) { b.loseData(false) },
		"a restore after the failover":   func(b *testbed, _ epoch.Epoch) { b.loseData(true); b.loseData(false) },
		"a force release before it":      func(b *testbed, e epoch.Epoch) { b.forceRelease(e, false); b.loseData(true) },
		"a force release after it":       func(b *testbed, e epoch.Epoch) { b.loseData(true); b.forceRelease(e, false) },
		"a revocation of the node":       func(b *testbed, _ epoch.Epoch) { b.loseData(true); b.revokeNode("a") },
		"its effects count as confirmed": func(b *testbed, _ epoch.Epoch) { b.c.Leases[0].Confirm = true; b.loseData(true) },
		"it is to reconcile":             func(b *testbed, _ epoch.Epoch) { b.c.Leases[0].Purpose = lease.Reconcile; b.loseData(true) },
		"the authority has become a site": func(b *testbed, _ epoch.Epoch) {
			b.loseData(true)
			b.facts.Domains = domain.State{Site: "east", Rows: []domain.Row{{Pattern: "*", Site: "east"}}}.Index()
		},
		"a quarantine": func(b *testbed, _ epoch.Epoch) {
			b.loseData(true)
			b.applyChange(b.facts.Quarantine(b.policy, b.c, "two owners"), lease.Answer{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, e := setupWithHolder(t)
			happen(b, e)
			require.NotEqual(t, lease.Claimed, b.reclaimLease("a", e).Code)
			require.Equal(t, lease.Draining, b.c.Leases[0].State)
		})
	}
}

func TestAReclaimedLeaseKeepsTheMarkOfANewerRequest(t *testing.T) {
	t.Parallel()
	b, e := setupWithHolder(t)
	b.loseData(true)
	b.applyChange(b.facts.Supersede(b.policy, b.c, b.c.Leases[0], "run newer"), lease.Answer{})
	require.Equal(t, "run newer", b.reclaimLease("a", e).Lease.SupersededBy)
}

func TestNoReservationCountsOnTheEndOfAReclaimableLease(t *testing.T) {
	t.Parallel()
	b, _ := setupWithHolder(t)
	before := b.facts.Calendar(b.policy, b.c).Leases
	b.loseData(true)
	require.Equal(t, before, b.facts.Calendar(b.policy, b.c).Leases)
}
