package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// nodeDecisionStore is optional. Without it, a decision that a data loss has lost comes back with a new time.
type nodeDecisionStore interface {
	PutNodeDecision(ctx context.Context, before, after store.Node, line lease.Audit) error
}

func testLostNodeDecisionKeepsItsTimes(t *testing.T, b *Bench) {
	db, ok := b.Store.(nodeDecisionStore)
	if !ok {
		t.Skip("the store has no PutNodeDecision")
	}
	ctx, at := t.Context(), time.Date(2026, 1, 2, 3, 4, 5, 6000, time.UTC)
	line := lease.Audit{Actor: lease.Authority, Action: "restriction-restored", Node: "a", Reason: "lost"}
	seen, err := b.Store.SeeNode(ctx, store.Visit{Node: "a", Tenants: []string{"acme"}})
	require.NoError(t, err)
	revoked := store.Node{Name: "a", Tenants: []string{"acme"}, State: store.NodeRevoked, Reason: "sold", ChangedBy: "op", ChangedAt: at, AdmitFrom: at.Add(-time.Hour)}
	namesake, anyNode := revoked, revoked
	namesake.Tenants, anyNode.Tenants = []string{"other"}, nil

	require.ErrorIs(t, db.PutNodeDecision(ctx, store.Node{}, revoked, line), store.ErrConflict, "it has a row")
	require.ErrorIs(t, db.PutNodeDecision(ctx, store.Node{}, anyNode, line), store.ErrConflict, "its name has a row")
	require.NoError(t, db.PutNodeDecision(ctx, seen, revoked, line))
	require.ErrorIs(t, db.PutNodeDecision(ctx, seen, revoked, line), store.ErrConflict, "it has changed")
	require.NoError(t, db.PutNodeDecision(ctx, store.Node{}, namesake, line))
	anyNode.Name = "b"
	require.NoError(t, db.PutNodeDecision(ctx, store.Node{}, anyNode, line))

	refused, err := b.Store.Refused(ctx)
	require.NoError(t, err)
	require.Len(t, refused, 3)
	for _, n := range refused {
		require.Equal(t, []any{"sold", "op", true, true}, []any{n.Reason, n.ChangedBy, n.ChangedAt.Equal(at), n.AdmitFrom.Equal(revoked.AdmitFrom)})
	}
	lines, err := b.Store.FindAudit(ctx, store.AuditFilter{Actions: []string{line.Action}}, nil, 10)
	require.NoError(t, err)
	require.Len(t, lines, 3)
}

// The recovery from a failover orders the decisions about a node by their times.
func testNodeDecisionTimesRise(t *testing.T, b *Bench) {
	db, ok := b.Store.(nodeDecisionStore)
	if !ok {
		t.Skip("the store has no PutNodeDecision")
	}
	beforeClockStep := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	admitted := store.Node{Name: "a", State: store.NodeAdmitted, ChangedBy: "op", ChangedAt: beforeClockStep}
	line := lease.Audit{Actor: lease.Authority, Action: "restriction-lifted", Node: "a"}
	require.NoError(t, db.PutNodeDecision(t.Context(), store.Node{}, admitted, line))

	revoke := store.NodeChange{Name: "a", From: store.NodeAdmitted, To: store.NodeRevoked, By: "op"}
	require.NoError(t, b.Store.ChangeNode(t.Context(), revoke))

	require.True(t, b.loadOnlyNode(t, "a").ChangedAt.After(beforeClockStep))
}
