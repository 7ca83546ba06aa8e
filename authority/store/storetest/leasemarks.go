package storetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func leaseMarkCases() []Case {
	return []Case{
		{"lease marks/only an ended lease is marked, and only once from the same marks", testMarkEndedLease},
		{"lease marks/a transaction that has loaded the lease commits first", testMarkWaitsForTransaction},
	}
}

func (b *Bench) openLeaseMarks(t *testing.T) store.LeaseMarks {
	db, ok := b.DB.Open(t).(store.LeaseMarks)
	if !ok {
		t.Skip("the store does not implement store.LeaseMarks")
	}
	return db
}

// endUnsettled ends a lease so that transactions may still write it.
func (b *Bench) endUnsettled(t *testing.T, l lease.Lease) lease.Lease {
	l.State, l.EndReason, l.EndedAt, l.Unsettled = lease.Ended, lease.Expired, l.AcquiredAt, true
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{l.Scope}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	return l
}

func testMarkEndedLease(t *testing.T, b *Bench) {
	db := b.openLeaseMarks(t)
	l := b.acquireAndClaim(t, scopeNamed(t, "marked"), b.openSession(t, "n1", MaxTTL))
	lines := []lease.Audit{{Actor: "node n1", Action: "marked", Scope: l.Scope.String(), Lease: l.ID, Node: "n1", Epoch: l.Epoch, Reason: "late"}}
	require.ErrorIs(t, db.MarkEndedLease(t.Context(), l, lease.Marks{"n": "1"}, lines), store.ErrConflict)

	l = b.endUnsettled(t, l)
	require.NoError(t, db.MarkEndedLease(t.Context(), l, lease.Marks{"n": "1"}, lines))
	require.ErrorIs(t, db.MarkEndedLease(t.Context(), l, lease.Marks{"n": "1"}, lines), store.ErrConflict)
	l.Marks = lease.Marks{"n": "1"}
	require.NoError(t, db.MarkEndedLease(t.Context(), l, lease.Marks{"n": "2"}, nil))

	stored, err := b.Store.Lease(t.Context(), l.ID)
	require.NoError(t, err)
	require.Equal(t, lease.Marks{"n": "2"}, stored.Marks)
	audit, err := b.Store.Audit(t.Context(), l.Scope.String(), 2)
	require.NoError(t, err)
	require.False(t, audit[0].At.IsZero())
	lines[0].At = audit[0].At
	require.Equal(t, lines[0], audit[0])
	for _, earlier := range audit[1:] {
		require.NotEqual(t, "marked", earlier.Action)
	}
}

func testMarkWaitsForTransaction(t *testing.T, b *Bench) {
	db := b.openLeaseMarks(t)
	l := b.endUnsettled(t, b.acquireAndClaim(t, scopeNamed(t, "raced"), b.openSession(t, "n1", MaxTTL)))
	waiting := b.DB.Waiting(t)
	var marked chan error
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{l.Scope}, Evidence: true}, func(loaded store.Loaded) (store.Changes, error) {
		if marked == nil { // a retry does not start it again
			marked = make(chan error, 1)
			go func() { marked <- db.MarkEndedLease(t.Context(), l, lease.Marks{"n": "1"}, nil) }()
			pollUntil(t, "the mark waits", func() bool { return b.DB.Waiting(t) > waiting })
		}
		settled := loaded.Unsettled[l.Scope.ID()][0]
		settled.Unsettled = false
		return store.Changes{Leases: []lease.Lease{settled}}, nil
	}))
	require.NoError(t, <-marked)

	stored, err := b.Store.Lease(t.Context(), l.ID)
	require.NoError(t, err)
	require.Equal(t, lease.Marks{"n": "1"}, stored.Marks)
	require.False(t, stored.Unsettled)
}
