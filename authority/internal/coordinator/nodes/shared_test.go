package nodes_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/shared/lease"
)

func (b *limited) sharedRequestOf(lineage, name string) nodes.Acquisition {
	r := b.requestOf(lineage, name)
	r.Options.Shared = true
	return r
}

func (b *limited) fetchSet() nodes.Set {
	b.t.Helper()
	set, err := b.FetchSet(b.t.Context(), b.caller, b.session, "nonce", nil)
	require.NoError(b.t, err)
	return set
}

func TestShared_ReplacesNobody(t *testing.T) {
	t.Parallel()
	for _, mode := range []lease.Mode{lease.ModeLatest, lease.ModeCancelPrevious} {
		t.Run(string(mode), func(t *testing.T) {
			b := newLimited(t)
			running := b.holds("running", "staging")
			waiting := b.requestOf("waiting", "staging")
			waiting.Mode = lease.ModeLatest
			b.acquires(waiting, lease.Queued, lease.NoReason)

			test := b.sharedRequestOf("test", "staging")
			test.Mode = mode
			b.acquires(test, lease.Queued, lease.NoReason)

			set := b.fetchSet()
			require.Len(t, set.Leases, 1)
			require.Equal(t, running.ID, set.Leases[0].ID)
			require.Len(t, set.Waiters, 2)
		})
	}
}

func TestShared_MakesNoKeep(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	held := b.acquires(b.sharedRequestOf("pipeline", "staging"), lease.Acquired, lease.NoReason).Lease

	b.releaseAndKeep(held)

	b.holds("other", "staging")
}

func TestShared_IsNotHandedOn(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	held := b.acquires(b.sharedRequestOf("test", "staging"), lease.Acquired, lease.NoReason).Lease
	ref := nodes.Ref{Request: b.command(), Scope: held.Scope.String(), Lease: held.ID, Epoch: held.Epoch}
	_, _, err := b.Claim(t.Context(), b.caller, ref)
	require.NoError(t, err)
	b.acquires(b.requestOf("deployment", "staging"), lease.Queued, lease.NoReason)

	ref.Request = b.command()
	a, _, err := b.Release(t.Context(), b.caller, ref, nodes.Ending{Why: lease.Released, HandOnTo: b.fetchSet().Waiters[0].ID})

	require.NoError(t, err)
	require.Equal(t, lease.NoSuccessor, a.Reason, a.Detail)
	require.Contains(t, a.Detail, "held in shared mode")
}

func TestShared_NodeLearnsThePolicyFree(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	r := b.sharedRequestOf("test", "")
	r.ScopeRequests[0].Scope = "acme/environment:staging"

	b.acquires(r, lease.Acquired, lease.NoReason)

	require.Equal(t, lease.FreeAfter, b.fetchSet().Leases[0].OnUncleanEnd)
}
