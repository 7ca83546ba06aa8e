package postgres_test

import (
	"database/sql"
	"os"
	"testing"

	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/postgres"
)

// pg_restore --clean drops only what its dump has. What later migrations have made stays.
func TestAnOlderDumpThatWasRestoredOverANewerSchemaIsMigrated(t *testing.T) {
	t.Parallel()
	const releasedSchema = 9
	url := newMigratedDatabase(t)
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), `DROP TABLE goose_db_version, authority, incarnation, scope, session, lease, command, audit,
		join_token, effect, node, reservation, waiter, place, idempotency`)
	require.NoError(t, err)
	older, err := goose.NewProvider(goose.DialectPostgres, db, os.DirFS("migrations"))
	require.NoError(t, err)
	_, err = older.UpTo(t.Context(), releasedSchema)
	require.NoError(t, err)

	require.NoError(t, postgres.Migrate(t.Context(), url))
	open(t, url)
}
