package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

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
