package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func leaseCases() []Case {
	return []Case{
		{"lease/every field comes back", testLeaseRoundTrip},
		{"lease/FC93 a waiting acquirer is shown the lease that was granted meanwhile", testWaitingAcquireSeesNewLease},
		{"lease/I1 a second exclusive lease is refused by the schema itself", testSecondExclusiveLeaseIsRejected},
		{"lease/I2 an epoch given twice is refused by the schema itself", testDuplicateEpochIsRejected},
		{"lease/an ended one is not loaded", testEndedLeaseIsNotLoaded},
	}
}

func testLeaseRoundTrip(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "full")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	l.State, l.EndReason, l.EndedBy, l.EndDetail, l.Unknown = lease.Draining, lease.ForceReleased, "ann", "stuck", 2
	l.DrainUntil, l.MaxUntil = l.AcquiredAt.Add(time.Second), l.AcquiredAt.Add(time.Hour)
	l.DrainVersion = lease.SetVersion{Generation: 7, Version: 1 << 40}
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	v, err := b.DB.Open(t).Scope(t.Context(), sc)
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{l}, v.Leases)
}

// A load joined with the lock would have a snapshot from before the wait, and a full scope would
// look free.
func testWaitingAcquireSeesNewLease(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "contended")
	one, two := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, setEpochDecision(sc, 0)))
	acquire := func(s lease.Session, out *lease.Answer) func(store.Loaded) (store.Changes, error) {
		id := b.nextID("L")
		return func(l store.Loaded) (store.Changes, error) {
			ch, a := lease.Acquire(leaseFacts(l), exclusivePolicy(), leaseCaseOf(l, sc), lease.AcquireRequest{Session: s.ID, Nonce: s.Nonce, LeaseID: id, Holder: lease.Holder{Kind: lease.HolderRun, ID: s.Node}, Purpose: lease.Work})
			*out = a
			return toStoreChanges(ch), nil
		}
	}
	var first, second lease.Answer
	b.runContendingTransactions(t, store.Batch{Scopes: []scope.Scope{sc}, Sessions: []string{one.ID}}, store.Batch{Scopes: []scope.Scope{sc}, Sessions: []string{two.ID}},
		acquire(one, &first), acquire(two, &second))
	require.Equal(t, lease.Acquired, first.Code)
	require.Equal(t, lease.Busy, second.Code)
	require.Equal(t, "n1", second.Holder.Node)
}

func testSecondExclusiveLeaseIsRejected(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "once")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	l.ID, l.Epoch = b.nextID("L"), l.Epoch+1
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	})
	require.ErrorIs(t, err, store.ErrConflict)
}

func testDuplicateEpochIsRejected(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "twice")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	ended := l
	ended.State, ended.EndedAt = lease.Ended, l.AcquiredAt
	again := l
	again.ID = b.nextID("L")
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{ended, again}}, nil
	})
	require.ErrorIs(t, err, store.ErrConflict)
}

func testEndedLeaseIsNotLoaded(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "over")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	l.State, l.EndReason, l.EndedAt = lease.Ended, lease.Released, l.AcquiredAt.Add(time.Second)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(ld store.Loaded) (store.Changes, error) {
		require.Empty(t, ld.Leases)
		require.Empty(t, ld.Sessions)
		return store.Changes{}, nil
	})
	require.NoError(t, err)
	again := b.acquireAndClaim(t, sc, s)
	require.Greater(t, again.Epoch, l.Epoch)
}
