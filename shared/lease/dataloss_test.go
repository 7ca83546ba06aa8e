package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// setupAfterDataLoss returns a scope that has had a data loss, with nothing left of its former holder.
func setupAfterDataLoss(t *testing.T) (*testbed, epoch.Epoch) {
	b := setup(t)
	b.registerNodes("a", "b")
	old := b.acquireAndClaim("a", "L1")
	b.facts.Generation++
	b.facts.Pause = lease.Pause{Whole: true}
	b.applyChange(b.facts.Forget(b.policy, b.c, "the timeline changed"), lease.Answer{})
	b.passTimeInPause(maxTTL + lockDelay)
	b.sendHeartbeat("a", 0)
	b.sendHeartbeat("b", 0)
	b.settleScope()
	require.Equal(t, lease.Done, b.accountForLease("a", "L1", old, 0).Code)
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	return b, old
}

func TestFC51_ALeaseThatOnlyItsNodeKnowsKeepsTheScopeClosed(t *testing.T) {
	t.Parallel()
	b, old := setupAfterDataLoss(t)
	r := lease.LostLease{Node: "b", Lease: "L2", Epoch: old + 1, Left: []effect.Effect{{ID: "E1", State: effect.Unknown}}}
	require.Equal(t, lease.Done, b.applyChange(lease.RestoreLease(b.facts, b.policy, b.c, r)).Code)
	require.Equal(t, lease.AlreadyEnded, b.applyChange(lease.RestoreLease(b.facts, b.policy, b.c, r)).Code, "a repeat")
	require.Len(t, b.c.Unsettled, 1)
	require.Equal(t, old+1, b.c.Scope.Epoch, "no epoch is given twice")
	require.Equal(t, lease.Busy, b.applyChange(lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, b.c.Scope)).Code)
	require.Equal(t, lease.Acquired, b.claimToReconcile("dev01").Code)
	refused := b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Reopen: true, Seen: "looked"})
	require.Equal(t, lease.Unresolved, refused.Reason)
	require.Contains(t, refused.Detail, "E1")
	require.Equal(t, lease.Done, b.resolveEffects(lease.ResolveRequest{
		Actor:       "dev01",
		Resolutions: []lease.Resolution{{Effect: "E1", Outcome: effect.Failed, Seen: "no plan"}},
		Reopen:      true,
		Seen:        "looked",
	}).Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Equal(t, lease.AlreadyEnded, b.applyChange(lease.RestoreLease(b.facts, b.policy, b.c, r)).Code, "nothing is forgotten any more")
}

func TestFC51_TwoLeasesWithOneEpochAreAContradiction(t *testing.T) {
	t.Parallel()
	b, old := setupAfterDataLoss(t)
	for _, id := range []string{"L2", "L3"} {
		b.applyChange(lease.RestoreLease(b.facts, b.policy, b.c, lease.LostLease{Node: "b", Lease: id, Epoch: old + 1}))
	}
	require.Equal(t, lease.Quarantined, b.c.Scope.State)
}

func TestFC51_AScopeReopensWhenEveryNodeHasSpoken(t *testing.T) {
	t.Parallel()
	b, _ := setupAfterDataLoss(t)
	before := b.c.Scope
	before.ForgottenAt = before.ForgottenAt.Add(-time.Hour)
	require.Equal(t, lease.Busy, b.applyChange(lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, before)).Code, "the history was cut again since")
	require.Equal(t, "the timeline changed, so work that the database has forgotten may still be running", b.c.Scope.Reason)
	ch, a := lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, b.c.Scope)
	require.Equal(t, lease.Done, b.applyChange(ch, a).Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Contains(t, ch.Audit[0].Reason, "freezes may be lost")
}

func TestFC51_NobodyReopensOverASilentNodeWithoutNamingIt(t *testing.T) {
	t.Parallel()
	b, _ := setupAfterDataLoss(t)
	require.Equal(t, lease.Acquired, b.claimToReconcile("dev01").Code)
	said := lease.ResolveRequest{Actor: "dev01", Reopen: true, Seen: "looked", Silent: []string{"a", "b"}}
	for _, without := range [][]string{nil, {"a"}, {"c"}} {
		said.Without, said.Reason = without, "scrapped"
		require.Equal(t, lease.Unresolved, b.resolveEffects(said).Reason)
	}
	said.Without, said.Reason = []string{"a", "b"}, " "
	require.Equal(t, lease.Unresolved, b.resolveEffects(said).Reason, "without a reason")
	said.Reason, said.ForgottenAt = "scrapped", b.c.Scope.ForgottenAt.Add(-time.Hour)
	require.Equal(t, lease.Unresolved, b.resolveEffects(said).Reason, "the history was cut again since")
	said.ForgottenAt = time.Time{}
	require.Equal(t, lease.Done, b.resolveEffects(said).Code)
}
