package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func dataLossCases() []Case {
	return []Case{
		{"data loss/the awaited tenants outlive a start, but no further data loss", testAwaitedTenantsAreStored},
		{"data loss/a further one needs an operator until that has ended", testManualRecoveryOutlivesDataLoss},
		{"data loss/only the first of two open ones is short", testOnlyFirstDataLossIsShort},
		{"data loss/a second one keeps waiting for a node that has stopped, without a closed scope", testOpenDataLossKeepsEndedSessions},
	}
}

func requireDataLosses(t *testing.T, b *Bench) store.DataLosses {
	db, ok := b.Store.(store.DataLosses)
	if !ok {
		t.Skip("the store does not implement store.DataLosses")
	}
	return db
}

func (b *Bench) declareDataLoss(t *testing.T, storedUntil time.Time) lease.DataLoss {
	t.Helper()
	st, err := b.Store.Enlist(t.Context(), store.Incarnation{
		ID: "I1", Live: time.Minute, Recover: "a test", StoredUntil: storedUntil,
		Forget: func(ld store.Loaded, why string) (store.Changes, error) {
			return decide.Forget(leaseFacts(ld), ld, func(scope.Scope) lease.Policy { return reconcilePolicy() }, why)
		},
	})
	require.NoError(t, err)
	require.True(t, st.DataLoss.AllTenants)
	return *st.DataLoss
}

func testAwaitedTenantsAreStored(t *testing.T, b *Bench) {
	db := requireDataLosses(t, b)
	require.Nil(t, b.Start.DataLoss)
	first := b.declareDataLoss(t, time.Time{})
	first.AllTenants, first.Tenants = false, []string{"acme"}
	require.NoError(t, db.UpdateDataLoss(t.Context(), first))
	st, err := b.Store.Enlist(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute})
	require.NoError(t, err)
	require.Equal(t, &first, st.DataLoss)

	second := b.declareDataLoss(t, time.Time{})
	require.NoError(t, db.UpdateDataLoss(t.Context(), lease.DataLoss{At: second.At.Add(-time.Second)}))
	stored, err := db.ReadDataLoss(t.Context())
	require.NoError(t, err)
	require.Equal(t, &second, stored)
}

func testOnlyFirstDataLossIsShort(t *testing.T, b *Bench) {
	db, until := requireDataLosses(t, b), time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	b.declareDataLoss(t, until)
	stored, err := db.ReadDataLoss(t.Context())
	require.NoError(t, err)
	require.Equal(t, until, stored.StoredUntil)
	require.Zero(t, b.declareDataLoss(t, until).StoredUntil)
}

func testOpenDataLossKeepsEndedSessions(t *testing.T, b *Bench) {
	requireDataLosses(t, b)
	s := b.openSession(t, "n1", MaxTTL)
	s.End, s.EndedAt = lease.SessionClosed, b.declareDataLoss(t, time.Time{}).At
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Nodes: []string{s.Node}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Sessions: []lease.Session{s}}, nil
	}))
	listed, err := b.Store.SessionsSince(t.Context(), b.declareDataLoss(t, time.Time{}).At)
	require.NoError(t, err)
	require.Len(t, listed, 1)
}

func testManualRecoveryOutlivesDataLoss(t *testing.T, b *Bench) {
	db := requireDataLosses(t, b)
	_, err := b.Store.Enlist(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute, Recover: "a test", NeedsOperator: true})
	require.NoError(t, err)
	second := b.declareDataLoss(t, time.Time{})
	require.True(t, second.NeedsOperator)

	second.NeedsOperator = false
	require.NoError(t, db.UpdateDataLoss(t.Context(), second))
	require.False(t, b.declareDataLoss(t, time.Time{}).NeedsOperator)
}
