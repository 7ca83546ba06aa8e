package postgres_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// checkLocksAroundEachStatement makes a transaction fail if it locks a table against a vacuum later than before its
// first DDL statement. The row of goose covers a TRUNCATE at the end, which fires no event trigger.
//
// LOCK TABLE accepts no TOAST table. Migrations 8 and 22 lock that of command, by setting its fillfactor.
const checkLocksAroundEachStatement = `
	CREATE VIEW own_locks AS SELECT c.oid, c.relname, l.mode FROM pg_locks l JOIN pg_class c ON c.oid = l.relation
		WHERE l.pid = pg_backend_pid() AND c.relkind IN ('r', 'p', 't') AND c.relnamespace <> 'pg_catalog'::regnamespace
		  AND l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')
		  AND c.oid <> (SELECT reltoastrelid FROM pg_class WHERE oid = 'command'::regclass);
	CREATE FUNCTION check_locks() RETURNS void LANGUAGE plpgsql AS $$
	DECLARE
		missed text;
	BEGIN
		IF coalesce(current_setting('test.unlocked', true), '') = '' THEN
			PERFORM set_config('test.unlocked', ARRAY(SELECT oid FROM pg_class
				EXCEPT SELECT oid FROM own_locks WHERE mode = 'ShareUpdateExclusiveLock')::text, true);
		END IF;
		SELECT string_agg(DISTINCT relname, ', ') INTO missed FROM own_locks WHERE oid = ANY (current_setting('test.unlocked')::oid[]);
		IF missed IS NOT NULL THEN
			RAISE 'these tables were not locked first: %', missed;
		END IF;
	END $$;
	CREATE FUNCTION check_ddl() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM check_locks(); END $$;
	CREATE FUNCTION check_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM check_locks(); RETURN NEW; END $$;
	CREATE TRIGGER check_row BEFORE INSERT ON goose_db_version FOR EACH ROW EXECUTE FUNCTION check_row();
	CREATE EVENT TRIGGER before_ddl ON ddl_command_start EXECUTE FUNCTION check_ddl();
	CREATE EVENT TRIGGER after_ddl ON ddl_command_end EXECUTE FUNCTION check_ddl()`

func TestMigrate_FirstLocksEachTableThatItAlters(t *testing.T) {
	t.Parallel()
	url, db := newOlderDatabase(t, 1)
	_, err := db.ExecContext(t.Context(), checkLocksAroundEachStatement)
	require.NoError(t, err)

	require.NoError(t, postgres.Migrate(t.Context(), url), "extend lockedTablePattern, or lock the table as migration 40 does")

	_, err = db.ExecContext(t.Context(), `ALTER TABLE scope ADD COLUMN later text`)
	require.ErrorContains(t, err, "not locked first: scope")
}

// newVacuumedDatabase returns a database of an older schema, on a server that starts an autovacuum within a second.
// Its owner is no superuser, and so does not see what a worker does.
func newVacuumedDatabase(t *testing.T, schema int64, deadlockTimeout string) (ownerURL string, admin *pgx.Conn) {
	t.Helper()
	exectest.SkipIfShort(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{Settings: map[string]string{
		"fsync": "off", "autovacuum": "on", "autovacuum_naptime": "1", "deadlock_timeout": deadlockTimeout,
	}})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	admin = connectClient(t, server.URL("postgres"))
	execSQL(t, admin, `CREATE ROLE owner LOGIN`, `GRANT ALL ON SCHEMA public TO owner`)
	ownerURL = server.URL("postgres") + "&user=owner"
	migrateUpTo(t, openSQL(t, ownerURL), schema)
	return ownerURL, admin
}

// leaveDeadRows gives a vacuum of the table work for many minutes, as a large table would.
func leaveDeadRows(t *testing.T, admin *pgx.Conn, table, insert string) {
	t.Helper()
	execSQL(t, admin, `BEGIN`,
		`ALTER TABLE `+table+` SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1)`,
		insert+` FROM generate_series(1, 100000) i`,
		`DELETE FROM `+table,
		`COMMIT`)
}

const (
	insertScopes   = `INSERT INTO scope (id, name, epoch, state, reason) SELECT sha256(i::text::bytea), i, 0, 'open', ''`
	insertReplicas = `INSERT INTO incarnation (id, renewed_at, knows_sites) SELECT i, now(), true`
)

func awaitAutovacuum(t *testing.T, admin *pgx.Conn, statement string) {
	t.Helper()
	awaitTrue(t, admin, fmt.Sprintf(`EXISTS (SELECT FROM pg_stat_activity WHERE query LIKE 'autovacuum: VACUUM %%%s')`, statement))
}

// migrateUntilMessage returns the first message of a migration, or "" if it succeeds without one.
func migrateUntilMessage(t *testing.T, url string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	output, progress := io.Pipe()
	defer output.Close()
	go func() { progress.CloseWithError(postgres.MigrateWithProgress(ctx, url, progress)) }()
	lines := bufio.NewScanner(output)
	lines.Scan()
	require.NoError(t, lines.Err())
	return lines.Text()
}

func TestMigrate_GetsPastAnAutovacuum(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		schema          int64
		deadlockTimeout string
		table, insert   string
	}{
		"in a transaction":             {42, "1s", "scope", insertScopes},
		"with a long deadlock_timeout": {42, "4s", "scope", insertScopes},
		"beside an index build":        {39, "2s", "incarnation", insertReplicas},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, admin := newVacuumedDatabase(t, c.schema, c.deadlockTimeout)
			leaveDeadRows(t, admin, c.table, c.insert)
			awaitAutovacuum(t, admin, "public."+c.table)

			require.Empty(t, migrateUntilMessage(t, url))
		})
	}
}

func TestMigrate_NamesAVacuumThatPreventsWraparound(t *testing.T) {
	t.Parallel()
	url, admin := newVacuumedDatabase(t, 42, "1s")
	execSQL(t, admin, `ALTER TABLE scope SET (autovacuum_enabled = off, autovacuum_freeze_max_age = 100000)`)
	leaveDeadRows(t, admin, "scope", insertScopes)
	execSQL(t, admin, `DO $$ BEGIN FOR i IN 1..100001 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$`)
	awaitAutovacuum(t, admin, "public.scope (to prevent wraparound)")

	message := migrateUntilMessage(t, url)

	require.Contains(t, message, "Retrying in 5s; that is a vacuum to prevent wraparound")
	require.NotContains(t, message, "pg_terminate_backend")
}

func TestMigrate_DelaysNoGrantWhileItWaitsForAVacuum(t *testing.T) {
	t.Parallel()
	url, _ := newOlderDatabase(t, 42)
	vacuum, grant := connectClient(t, url), connectClient(t, url)
	execSQL(t, vacuum, `BEGIN`, `ANALYZE scope`)
	migrated := make(chan error, 1)
	go func() { migrated <- postgres.Migrate(t.Context(), url) }()
	awaitTrue(t, grant, `EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation')`)

	execSQL(t, grant, `BEGIN`, `LOCK TABLE scope IN ROW EXCLUSIVE MODE NOWAIT`, `COMMIT`)

	execSQL(t, vacuum, `COMMIT`)
	require.NoError(t, <-migrated)
}
