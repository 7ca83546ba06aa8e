package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestLoweringsAndDataLosses_AgreeWithAReplicaOfRelease03(t *testing.T) {
	t.Parallel()
	url, db := newOlderDatabase(t, schemaOfRelease03)
	exec := func(query string, args ...any) {
		_, err := db.ExecContext(t.Context(), query, args...)
		require.NoError(t, err)
	}
	exec(`UPDATE authority SET cut_at = now() - interval '30 days'`)
	require.NoError(t, postgres.Migrate(t.Context(), url))
	s := open(t, url)

	loss, err := s.ReadDataLoss(t.Context())
	require.NoError(t, err)
	require.False(t, loss.IsOpen(), "it had ended before the migration")
	exec(`UPDATE authority SET cut_at = now()`)
	loss, err = s.ReadDataLoss(t.Context())
	require.NoError(t, err)
	require.True(t, loss.Awaits("acme"), "the older replica has declared another one")

	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	id := prod.ID()
	exec(`INSERT INTO scope (id, name, epoch, state, reason, ordinal, ordinal_epoch, lowering) VALUES ($1, $2, 7, 'open', '', 41, 7, '{"epoch":7,"count":1}')`, id[:], prod.String())
	exec(`SELECT put_scopes(ARRAY[$1::bytea], ARRAY[$2::text], '{9}', '{open}', '{""}', '{f}', '{42}', '{0}', '{NULL}', '{NULL}')`, id[:], prod.String())
	view, err := s.Scope(t.Context(), prod)
	require.NoError(t, err)
	require.Equal(t, lease.OrdinalState{Ordinal: 42, Epoch: 9, Lowering: lease.Lowering{Epoch: 7, Count: 1}}, view.Record.OrdinalState())
}
