package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// blockScope ends a lease with an unknown effect, and returns the request of an operator who has
// checked the scope afterwards.
func (b *testbed) blockScope(id string) lease.ReopenRequest {
	b.t.Helper()
	b.releaseLease("a", id, b.acquireAndClaim("a", id), lease.Released, 1)
	require.Equal(b.t, lease.Blocked, b.c.Scope.State)
	return lease.ReopenRequest{Epoch: b.c.Scope.Epoch, LeaseID: "R" + id, Finding: lease.ResolveRequest{Actor: "oncall-1", Seen: "nothing runs"}}
}

func (b *testbed) reopenScope(r lease.ReopenRequest) {
	b.t.Helper()
	refusal, ok := lease.MayReopen(b.facts, b.policy, b.c, r)
	require.True(b.t, ok, refusal.Detail)
	require.Equal(b.t, lease.Acquired, b.applyChange(lease.ReconcileByOperator(b.facts, b.policy, b.c, r.Claim())).Code)
	require.Equal(b.t, lease.Done, b.resolveEffects(r.Resolution()).Code)
	require.Equal(b.t, lease.Open, b.c.Scope.State)
	require.Empty(b.t, b.c.Leases)
}

func (b *testbed) requireReopenRefused(r lease.ReopenRequest) lease.Answer {
	b.t.Helper()
	refusal, ok := lease.MayReopen(b.facts, b.policy, b.c, r)
	require.False(b.t, ok)
	return refusal
}

func TestAReopeningAppliesOnlyToWhatThePersonSaw(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	first := b.blockScope("L1")
	b.reopenScope(first)
	require.Equal(t, lease.AlreadyEnded, b.requireReopenRefused(first).Code)

	second := b.blockScope("L2")
	refusal := b.requireReopenRefused(first)
	require.Equal(t, lease.WrongEpoch, refusal.Reason)
	require.Equal(t, second.Epoch, refusal.Epoch)
	b.reopenScope(second)
}

func TestAReopeningThatWouldFailClaimsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	r := b.blockScope("L1")
	wrong := r
	wrong.Finding.Seen = ""
	refusal := b.requireReopenRefused(wrong)
	require.Equal(t, lease.Rejected, refusal.Code)
	require.Equal(t, r.Epoch, refusal.Epoch, "not the epoch of the claim that was tried")
	b.reopenScope(r)
}

func TestAReopeningOfAQuarantinedScopeNeedsTheRightToIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	r := b.blockScope("L1")
	b.applyChange(b.facts.Quarantine(b.policy, b.c, "two owners"), lease.Answer{})
	require.Equal(t, lease.ScopeQuarantined, b.requireReopenRefused(r).Reason)
	r.Quarantined, r.Finding.ForgottenAt = true, b.c.Scope.ForgottenAt
	b.reopenScope(r)
}
