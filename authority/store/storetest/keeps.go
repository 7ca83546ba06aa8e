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
	return []Case{{Name: "a keep is stored with its release, listed by its pipeline, and due only when it has run out", Run: keepsStored}}
}

func keepsStored(t *testing.T, b *Bench) {
	s := b.open(t, "n1", MaxTTL)
	long, short := named(t, "long"), named(t, "short")
	kept := b.keep(t, b.holdFor(t, long, s, "pipeline:77"), s, time.Hour)
	b.keep(t, b.holdFor(t, short, s, "run 78"), s, -time.Second)

	found, err := b.Store.Leases(t.Context(), store.LeaseFilter{Holder: kept.Holder, Ended: true, Limit: 10})
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{kept}, found)
	for kind, want := range map[lease.HolderKind]int{lease.HolderPipeline: 2, lease.HolderPerson: 0} {
		found, err = b.Store.Leases(t.Context(), store.LeaseFilter{Holder: lease.Holder{Kind: kind}, Limit: 10})
		require.NoError(t, err)
		require.Len(t, found, want, kind)
	}
	require.Equal(t, []scope.Scope{short}, due(t, b))
}

// keep releases a lease and keeps its scope.
func (b *Bench) keep(t *testing.T, held lease.Lease, s lease.Session, d time.Duration) (kept lease.Lease) {
	t.Helper()
	b.claim(t, held, s)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{held.Scope}, Sessions: []string{s.ID}}, func(l store.Loaded) (store.Changes, error) {
		c := caseOf(l, held.Scope)
		ch, a := lease.Release(facts(l), policy(), c, lease.ReleaseRequest{
			Ref: lease.Ref{Session: s.ID, Nonce: s.Nonce, Lease: held.ID, Epoch: held.Epoch}, Why: lease.Released,
		})
		ch, _ = lease.Keep(facts(l), policy(), c, ch, a, lease.KeepRequest{LeaseID: b.id("L"), For: d})
		kept = c.Apply(ch).Leases[0]
		return written(ch), nil
	}))
	return kept
}
