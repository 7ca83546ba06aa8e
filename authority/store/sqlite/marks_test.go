package sqlite_test

import (
	"database/sql"
	"os"
	"testing"

	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/sqlite"
)

// createOlderFile makes a file with an older version of the schema, and runs the statements in it.
func createOlderFile(t *testing.T, version int64, statements string) sqlite.Config {
	cfg := config(t)
	db, err := sql.Open("sqlite", cfg.Path)
	require.NoError(t, err)
	older, err := goose.NewProvider(goose.DialectSQLite3, db, os.DirFS("migrations"))
	require.NoError(t, err)
	_, err = older.UpTo(t.Context(), version)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), statements)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	return cfg
}

func TestOpen_ReadsTheMarksInAFileOfRelease03(t *testing.T) {
	t.Parallel()
	const schemaOfRelease03 = 24
	cfg := createOlderFile(t, schemaOfRelease03, `
		INSERT INTO scope (id, name, epoch, state, reason) VALUES (zeroblob(32), 'acme/environment:prod', 9, 'open', '');
		INSERT INTO lease (id, scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, epoch, purpose, state, acquired_at, claim_by,
			max_until, drain_until, drain_generation, drain_version, ended_at, end_reason, ended_by, end_detail, unknown_effects)
		VALUES ('L1', zeroblob(32), 'acme/environment:prod', '[0]', 1, 'delegation', '5', 'S1', 'a', 9, 'work', 'live', 1, 1, 0, 0, 0, 0, 0, '', 'authority', '', 0)`)

	s, err := sqlite.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer s.Close()
	l, err := s.Lease(t.Context(), "L1")
	require.NoError(t, err)
	require.True(t, l.IsRecalled())
	require.EqualValues(t, 5, l.FirstEpoch())
}
