package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// leavesBlocked ends a lease with an unknown effect, and returns the request of an operator who has
// checked the scope afterwards.
func (b *bench) leavesBlocked(id string) lease.ReopenRequest {
	b.t.Helper()
	b.release("a", id, b.owns("a", id), lease.Released, 1)
	require.Equal(b.t, lease.Blocked, b.c.Scope.State)
	return lease.ReopenRequest{Epoch: b.c.Scope.Epoch, LeaseID: "R" + id, Finding: lease.ResolveRequest{Actor: "oncall-1", Seen: "nothing runs"}}
}

func (b *bench) reopens(r lease.ReopenRequest) {
	b.t.Helper()
	refusal, ok := lease.MayReopen(b.facts, b.pol, b.c, r)
	require.True(b.t, ok, refusal.Detail)
	require.Equal(b.t, lease.Acquired, b.applyChange(lease.ReconcileByPerson(b.facts, b.pol, b.c, r.Claim())).Code)
	require.Equal(b.t, lease.Done, b.resolve(r.Resolution()).Code)
	require.Equal(b.t, lease.Open, b.c.Scope.State)
	require.Empty(b.t, b.c.Leases)
}

func (b *bench) refusesToReopen(r lease.ReopenRequest) lease.Answer {
	b.t.Helper()
	refusal, ok := lease.MayReopen(b.facts, b.pol, b.c, r)
	require.False(b.t, ok)
	return refusal
}

func TestAReopeningAppliesOnlyToWhatThePersonSaw(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.joins("a")
	first := b.leavesBlocked("L1")
	b.reopens(first)
	require.Equal(t, lease.AlreadyEnded, b.refusesToReopen(first).Code)

	second := b.leavesBlocked("L2")
	refusal := b.refusesToReopen(first)
	require.Equal(t, lease.WrongEpoch, refusal.Reason)
	require.Equal(t, second.Epoch, refusal.Epoch)
	b.reopens(second)
}

func TestAReopeningThatWouldFailClaimsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.joins("a")
	r := b.leavesBlocked("L1")
	wrong := r
	wrong.Finding.Seen = ""
	refusal := b.refusesToReopen(wrong)
	require.Equal(t, lease.Rejected, refusal.Code)
	require.Equal(t, r.Epoch, refusal.Epoch, "not the epoch of the claim that was tried")
	b.reopens(r)
}

func TestAReopeningOfAQuarantinedScopeNeedsTheRightToIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.joins("a")
	r := b.leavesBlocked("L1")
	b.applyChange(b.facts.Quarantine(b.pol, b.c, "two owners"), lease.Answer{})
	require.Equal(t, lease.ScopeQuarantined, b.refusesToReopen(r).Reason)
	r.Quarantined, r.Finding.ForgottenAt = true, b.c.Scope.ForgottenAt
	b.reopens(r)
}
