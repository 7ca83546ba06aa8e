package postgres_test

import (
	"database/sql"
	"os"
	"testing"

	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const schemaOfRelease03 = 33

// newOlderDatabase makes a fresh database with the schema of that version.
func newOlderDatabase(t *testing.T, version int64) (url string, db *sql.DB) {
	t.Helper()
	url = pgtest.Database(t)
	db = openSQL(t, url)
	migrateUpTo(t, db, version)
	return url, db
}

func openSQL(t *testing.T, url string) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func migrateUpTo(t *testing.T, db *sql.DB, version int64) {
	t.Helper()
	older, err := goose.NewProvider(goose.DialectPostgres, db, os.DirFS("migrations"))
	require.NoError(t, err)
	_, err = older.UpTo(t.Context(), version)
	require.NoError(t, err)
}

// pg_restore --clean drops only what its dump has. What later migrations have made stays.
func TestAnOlderDumpThatWasRestoredOverANewerSchemaIsMigrated(t *testing.T) {
	t.Parallel()
	const releasedSchema = 9
	url := newMigratedDatabase(t)
	db := openSQL(t, url)
	_, err := db.ExecContext(t.Context(), `DROP TABLE goose_db_version, authority, incarnation, scope, session, lease, command, audit,
		join_token, effect, node, reservation, waiter, place, idempotency`)
	require.NoError(t, err)
	migrateUpTo(t, db, releasedSchema)

	require.NoError(t, postgres.Migrate(t.Context(), url))
	open(t, url)
}

func TestOrdinalsAndKeysOfAnOlderSchemaAreListedAsChanges(t *testing.T) {
	t.Parallel()
	const beforeReplication = 24
	url, db := newOlderDatabase(t, beforeReplication)
	_, err := db.ExecContext(t.Context(), `
		INSERT INTO scope (id, name, epoch, state, reason, ordinal) VALUES (decode(repeat('00', 32), 'hex'), 'acme/environment:prod', 1, 'open', '', 42),
			(sha256('2'), 'acme/environment:test', 1, 'open', '', 0);
		INSERT INTO idempotency (id, state, body) VALUES (sha256('3'), 'succeeded', '{"state":"succeeded"}'), (sha256('4'), 'unknown', '{"state":"unknown"}')`)
	require.NoError(t, err)

	require.NoError(t, postgres.Migrate(t.Context(), url))
	page, err := open(t, url).ChangesAfter(t.Context(), 0, 10)
	require.NoError(t, err)
	require.Len(t, page.Changes, 2)
	require.EqualValues(t, 42, page.Changes[0].Ordinal)
	require.EqualValues(t, "succeeded", page.Changes[1].Key.State)
}

func TestMigrate_RetriesAfterADeadlock(t *testing.T) {
	t.Parallel()
	url, db := newOlderDatabase(t, schemaOfRelease03)
	// The rollback does not undo nextval, so only the first attempt fails.
	_, err := db.ExecContext(t.Context(), `
		CREATE SEQUENCE attempts;
		CREATE FUNCTION fail_once() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN
			IF nextval('attempts') = 1 THEN RAISE deadlock_detected; END IF;
			RETURN NEW;
		END $$;
		CREATE TRIGGER fail_once BEFORE INSERT ON goose_db_version FOR EACH ROW EXECUTE FUNCTION fail_once()`)
	require.NoError(t, err)

	require.NoError(t, postgres.Migrate(t.Context(), url))
	open(t, url)
}
