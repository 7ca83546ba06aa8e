package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestI6_ACheckPassesNoNodeThatMayStillAct(t *testing.T) {
	t.Parallel()
	allowed := lease.Policy{OnUncleanEnd: lease.ReconcileAfter, AllowCheck: true}
	blocked, reported := lease.Record{State: lease.Blocked}, []lease.Lease{{Accounted: true, Unknown: 1}}
	var f lease.Facts
	require.True(t, f.MayCheck(allowed, blocked, reported, false))
	require.False(t, f.MayCheck(lease.Policy{OnUncleanEnd: lease.ReconcileAfter}, blocked, reported, false), "the policy does not allow it")
	require.False(t, f.MayCheck(lease.Policy{OnUncleanEnd: lease.CleanAfter, AllowCheck: true}, blocked, reported, false), "a check is no reset")
	forOperators := allowed
	forOperators.OnlyOperatorsReopen = true
	require.False(t, f.MayCheck(forOperators, blocked, reported, false))
	require.False(t, f.MayCheck(allowed, lease.Record{State: lease.Quarantined}, reported, false))
	require.False(t, f.MayCheck(allowed, blocked, append(reported, lease.Lease{Confirm: true}), false), "a node has not reported")
	require.False(t, f.MayCheck(allowed, blocked, reported, true), "a node is silent since a data loss")
}

func TestI6_ANodeDoesNotReopenAScopeThatWasQuarantinedUnderIt(t *testing.T) {
	t.Parallel()
	f := lease.Facts{MaxTTL: lease.TTLFloor}
	ref := lease.Ref{Session: "S", Nonce: "n", Lease: "L", Epoch: 8}
	c := lease.Case{
		Leases:   []lease.Lease{{ID: "L", Session: "S", Epoch: 8, Purpose: lease.Reconcile, State: lease.Live}},
		Sessions: map[string]lease.Session{"S": {ID: "S", Nonce: "n", TTL: lease.TTLFloor, ExpiresAt: f.Now.Add(lease.TTLFloor)}},
	}
	for state, want := range map[lease.ScopeState]lease.ScopeState{lease.Blocked: lease.Open, lease.Quarantined: lease.Quarantined} {
		c.Scope = lease.Record{State: state, Epoch: 8}
		ch, _ := lease.Resolve(f, lease.Policy{}, c, lease.ResolveRequest{Ref: ref, Reopen: true, Seen: "all is well"})
		require.Equal(t, want, c.Apply(ch).Scope.State)
	}
}

// Promise: Under reopen: operators, no user or program on a node reopens a blocked scope or resolves its effects.
// Limit: A node that reports an outcome for every write still reopens it, and so does a reset hook.
func TestOnlyOperatorsReopen_RejectsANode(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	b.releaseWithEffects(b.acquireAndClaim("a", "L1"), newUnknownWrite("E1", 503))
	forOperators := b.policy
	forOperators.OnlyOperatorsReopen = true
	request := lease.AcquireRequest{Session: "a", Purpose: lease.Reconcile}
	_, ok := b.facts.Admit(b.policy, b.c, request)
	require.True(t, ok)
	answer, _ := b.facts.Admit(forOperators, b.c, request)
	require.Equal(t, lease.NotAllowed, answer.Reason)

	held := b.c // under a lease from before the policy
	held.Leases = []lease.Lease{{ID: "R", Session: "a", Epoch: 8, Purpose: lease.Reconcile, State: lease.Live}}
	found := []lease.Resolution{{Effect: "E1", Outcome: effect.Failed, Seen: "checked"}}
	ch, answer := lease.Resolve(b.facts, forOperators, held, lease.ResolveRequest{Ref: b.leaseRef("a", "R", 8), Resolutions: found})
	require.Equal(t, lease.NotAllowed, answer.Reason)
	require.Empty(t, ch.Evidence)

	b.policy = forOperators
	b.requireReopens()
	b.applyChange(lease.Account(b.facts, b.policy, b.c, lease.AccountRequest{Session: "a", Nonce: b.c.Sessions["a"].Nonce, Lease: "L1", Epoch: b.c.Scope.Epoch}))
	require.Equal(t, lease.Open, b.c.Scope.State, "a probe has settled the write")
}
