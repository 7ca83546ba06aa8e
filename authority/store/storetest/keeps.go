package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func keepCases() []Case {
	return []Case{{Name: "a keep is stored with its release, listed by its pipeline, and due only when it has run out", Run: testKeepIsStoredAndListed}}
}

func testKeepIsStoredAndListed(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	long, short := scopeNamed(t, "long"), scopeNamed(t, "short")
	kept := b.releaseAndKeep(t, b.acquireForLineage(t, long, s, "pipeline:77"), s, time.Hour)
	b.releaseAndKeep(t, b.acquireForLineage(t, short, s, "run 78"), s, -time.Second)

	found, err := b.Store.Leases(t.Context(), store.LeaseFilter{Holder: kept.Holder, Ended: true, Limit: 10})
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{kept}, found)
	for kind, want := range map[lease.HolderKind]int{lease.HolderPipeline: 2, lease.HolderPerson: 0} {
		found, err = b.Store.Leases(t.Context(), store.LeaseFilter{Holder: lease.Holder{Kind: kind}, Limit: 10})
		require.NoError(t, err)
		require.Len(t, found, want, kind)
	}
	require.Equal(t, []scope.Scope{short}, listDueScopes(t, b))
}

// releaseAndKeep releases a lease and keeps its scope.
func (b *Bench) releaseAndKeep(t *testing.T, held lease.Lease, s lease.Session, d time.Duration) (kept lease.Lease) {
	t.Helper()
	b.claimLease(t, held, s)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{held.Scope}, Sessions: []string{s.ID}}, func(l store.Loaded) (store.Changes, error) {
		c := leaseCaseOf(l, held.Scope)
		ch, a := lease.Release(leaseFacts(l), exclusivePolicy(), c, lease.ReleaseRequest{
			Ref: lease.Ref{Session: s.ID, Nonce: s.Nonce, Lease: held.ID, Epoch: held.Epoch}, Why: lease.Released,
		})
		ch, _ = lease.Keep(leaseFacts(l), exclusivePolicy(), c, ch, a, lease.KeepRequest{LeaseID: b.nextID("L"), For: d})
		kept = c.Apply(ch).Leases[0]
		return toStoreChanges(ch), nil
	}))
	return kept
}
