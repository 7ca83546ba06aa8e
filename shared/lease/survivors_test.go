package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

const survivor = "flash (4711)"

// setupHolder gives node a the lease L1 under a policy.
func setupHolder(t *testing.T, afterUncleanEnd lease.OnUncleanEnd) (*testbed, epoch.Epoch) {
	b := setup(t)
	b.policy.OnUncleanEnd = afterUncleanEnd
	b.registerNodes("a", "b")
	return b, b.acquireAndClaim("a", "L1")
}

func (b *testbed) reportSurvivors(session string, e epoch.Epoch) lease.Answer {
	b.t.Helper()
	return b.applyChange(b.facts.RecordResult(lease.Policy{}, b.c, lease.ResultRequest{Session: session, Nonce: session, Lease: "L1", Epoch: e, Survivors: survivor}))
}

// passDrainTime lets more time pass than a drain takes. The sessions stay alive, and apply nothing new.
func (b *testbed) passDrainTime(sessions ...string) {
	for range 4 {
		b.advanceClock(ttl / 2)
		for _, s := range sessions {
			b.sendHeartbeat(s, 1)
		}
	}
	b.settleScope()
}

func (b *testbed) accountForKilledCommand(e epoch.Epoch) {
	b.t.Helper()
	b.sendHeartbeat("a", 0)
	r := lease.AccountRequest{Session: "a", Nonce: "a", Lease: "L1", Epoch: e, Quiescence: lease.Quiescence{Unknown: 1}}
	require.Equal(b.t, lease.Done, b.applyChange(lease.Account(b.facts, b.policy, b.c, r)).Code)
}

func TestI5_Survivors_KeepALeaseDrainingUntilItsNodeConfirmsTheirEnd(t *testing.T) {
	t.Parallel()
	for name, confirm := range map[string]func(*testbed, epoch.Epoch){
		"receipt":     func(b *testbed, e epoch.Epoch) { b.releaseLease("a", "L1", e, lease.CallerGone, 1) },
		"applied set": func(b *testbed, _ epoch.Epoch) { b.sendHeartbeat("a", 0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, e := setupHolder(t, lease.FreeAfter)
			b.forceRelease(e, true)
			require.Equal(t, lease.AlreadyEnded, b.reportSurvivors("b", e).Code, "another node")
			require.Equal(t, lease.Done, b.reportSurvivors("a", e).Code)
			require.Equal(t, lease.AlreadyEnded, b.reportSurvivors("a", e).Code, "a retry")
			b.passDrainTime("a", "b")
			busy := b.acquireLease("b", "L2")
			require.Equal(t, lease.Busy, busy.Code)
			require.Contains(t, busy.Detail, survivor)

			confirm(b, e)
			require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
			require.Empty(t, b.ended["L1"].Survivors())
		})
	}
}

func TestI5_Survivors_BlockAFreeScopeOfASilentNodeUntilItsAccount(t *testing.T) {
	t.Parallel()
	b, e := setupHolder(t, lease.FreeAfter)
	b.reportSurvivors("a", e)
	b.passDrainTime("b")
	refused := b.acquireLease("b", "L2")
	require.Equal(t, lease.ScopeBlocked, refused.Reason)
	require.Contains(t, refused.Detail, survivor)

	b.accountForKilledCommand(e)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
}

func TestI5_Survivors_OfAnExpiredLeaseDelayTheReset(t *testing.T) {
	t.Parallel()
	b, e := setupHolder(t, lease.CleanAfter)
	b.passDrainTime("b")
	b.reportSurvivors("a", e)
	require.Equal(t, lease.ScopeBlocked, b.acquireToClean("b", "L2").Reason)

	b.accountForKilledCommand(e)
	require.Equal(t, lease.AlreadyEnded, b.reportSurvivors("a", e).Code, "a late copy")
	require.Equal(t, lease.Acquired, b.acquireToClean("b", "L2").Code)
}

func TestI5_Survivors_AResetBesideThemOpensNothing(t *testing.T) {
	t.Parallel()
	b, e := setupHolder(t, lease.CleanAfter)
	b.passDrainTime("b")
	cleaning := b.acquireToClean("b", "L2").Epoch
	b.claimLease("b", "L2", cleaning)
	b.reportSurvivors("a", e)
	b.applyChange(lease.Cleaned(b.facts, b.policy, b.c, lease.CleanedRequest{Ref: b.leaseRef("b", "L2", cleaning), Why: lease.Released}))
	require.Equal(t, lease.Blocked, b.c.Scope.State)
}

func TestI5_Survivors_NoOperatorReopensWithoutForce(t *testing.T) {
	t.Parallel()
	b, e := setupHolder(t, lease.ReconcileAfter)
	b.reportSurvivors("a", e)
	b.passDrainTime()
	refused, ok := lease.MayReopen(b.facts, b.policy, b.c, lease.ReopenRequest{Epoch: e, LeaseID: "L2", Finding: lease.ResolveRequest{Actor: "op", Seen: "fine"}})
	require.False(t, ok)
	require.Contains(t, refused.Detail, survivor)

	require.Equal(t, lease.Done, b.forceRelease(e, true).Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
}

func TestSurvivors_AnOperatorCanEndTheirDrainOnceItsTimeHasPassed(t *testing.T) {
	t.Parallel()
	b, e := setupHolder(t, lease.ReconcileAfter)
	b.reportSurvivors("a", e)
	b.forceRelease(e, false)
	require.Equal(t, lease.IsDraining, b.forceRelease(e, true).Code)
	b.passDrainTime("a", "b")
	require.Equal(t, lease.AlreadyEnded, b.forceRelease(e, false).Code)
	require.Equal(t, lease.Done, b.forceRelease(e, true).Code)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
}
