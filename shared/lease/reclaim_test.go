package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// setupWithHolder has node a hold L1.
func setupWithHolder(t *testing.T) (*bench, epoch.Epoch) {
	b := setup(t)
	b.joins("a", "b")
	return b, b.owns("a", "L1")
}

func (b *bench) loseData(failover bool) {
	b.facts.Generation++
	b.facts.Pause = lease.Pause{Whole: true}
	f := b.facts
	f.Failover = failover
	b.applyChange(f.Forget(b.pol, b.c, "a replica is missing"), lease.Answer{})
}

func (b *bench) reclaim(session string, e epoch.Epoch) lease.Answer {
	return b.applyChange(lease.Reclaim(b.facts, b.pol, b.c, b.ref(session, "L1", e)))
}

func TestAReclaimedLeaseOutlastsThePauseAndItsScopeReopens(t *testing.T) {
	t.Parallel()
	b, e := setupWithHolder(t)
	b.loseData(true)
	b.loseData(true)
	require.Equal(t, lease.Lost, b.reclaim("b", e).Code, "another session")
	b.advanceClock(maxTTL) // the store has missed the renewals
	require.Equal(t, lease.Claimed, b.reclaim("a", e).Code)
	require.Equal(t, lease.Claimed, b.reclaim("a", e).Code, "a retry")
	require.Equal(t, lease.Blocked, b.c.Scope.State)

	b.pauses(maxTTL + lockDelay)
	b.beats("a", 0)
	b.beats("b", 0)
	require.Equal(t, lease.Done, b.applyChange(lease.ReopenAfterCut(b.facts, b.pol, b.c, b.c.Scope)).Code)
	require.Equal(t, lease.Busy, b.acquire("b", "L2").Code)
	require.Equal(t, lease.Done, b.release("a", "L1", e, lease.Released, 0).Code)
	require.Equal(t, lease.Acquired, b.acquire("b", "L2").Code)
}

func TestALeaseThatMustEndCannotBeReclaimed(t *testing.T) {
	t.Parallel()
	for name, happen := range map[string]func(*bench, epoch.Epoch){
		"a restore":                      func(b *bench, _ epoch.Epoch) { b.loseData(false) },
		"a restore after the failover":   func(b *bench, _ epoch.Epoch) { b.loseData(true); b.loseData(false) },
		"a force release before it":      func(b *bench, e epoch.Epoch) { b.force(e, false); b.loseData(true) },
		"a force release after it":       func(b *bench, e epoch.Epoch) { b.loseData(true); b.force(e, false) },
		"a revocation of the node":       func(b *bench, _ epoch.Epoch) { b.loseData(true); b.revoke("a") },
		"its effects count as confirmed": func(b *bench, _ epoch.Epoch) { b.c.Leases[0].Confirm = true; b.loseData(true) },
		"it is to reconcile":             func(b *bench, _ epoch.Epoch) { b.c.Leases[0].Purpose = lease.Reconcile; b.loseData(true) },
		"the authority has become a site": func(b *bench, _ epoch.Epoch) {
			b.loseData(true)
			b.facts.Domains = domain.State{Site: "east", Rows: []domain.Row{{Claim: domain.Claim{Pattern: "*", Site: "east"}}}}.Index()
		},
		"a quarantine": func(b *bench, _ epoch.Epoch) {
			b.loseData(true)
			b.applyChange(b.facts.Quarantine(b.pol, b.c, "two owners"), lease.Answer{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, e := setupWithHolder(t)
			happen(b, e)
			require.NotEqual(t, lease.Claimed, b.reclaim("a", e).Code)
			require.Equal(t, lease.Draining, b.c.Leases[0].State)
		})
	}
}

func TestAReclaimedLeaseKeepsTheMarkOfANewerRequest(t *testing.T) {
	t.Parallel()
	b, e := setupWithHolder(t)
	b.loseData(true)
	b.applyChange(b.facts.Supersede(b.pol, b.c, b.c.Leases[0], "run newer"), lease.Answer{})
	require.Equal(t, "run newer", b.reclaim("a", e).Lease.SupersededBy)
}

func TestNoReservationCountsOnTheEndOfAReclaimableLease(t *testing.T) {
	t.Parallel()
	b, _ := setupWithHolder(t)
	before := b.facts.Calendar(b.pol, b.c).Leases
	b.loseData(true)
	require.Equal(t, before, b.facts.Calendar(b.pol, b.c).Leases)
}
