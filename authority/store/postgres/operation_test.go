package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

var firstReplica = store.Incarnation{ID: "replica", Live: time.Minute}

func execSQL(t *testing.T, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		_, err := conn.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
}

// awaitTrue polls, because the server has no other signal for its own activity.
func awaitTrue(t *testing.T, conn *pgx.Conn, query string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for is := false; !is; {
		require.NoError(t, conn.QueryRow(ctx, `SELECT (`+query+`) FROM pg_sleep(0.01)`).Scan(&is), query)
	}
}

func saveSites(t *testing.T, s *postgres.Store) error {
	t.Helper()
	read, err := s.ReadSites(t.Context())
	require.NoError(t, err)
	return s.SaveSites(t.Context(), store.SiteChange{Read: read.ReplicaStatus, Version: "V", State: domain.State{Site: "east"}})
}

func TestARegistrationMovesTheAuditSequenceBehindLinesAndChain(t *testing.T) {
	t.Parallel()
	const insertLine = `INSERT INTO audit (seq, at, actor, action, scope, lease, node, epoch, reason) OVERRIDING SYSTEM VALUE VALUES (500, now(), '', '', '', '', '', 0, '')`
	for name, c := range map[string]struct {
		copied []string
		after  int64
	}{
		"lines":                 {[]string{insertLine}, 500},
		"pruned lines":          {[]string{`INSERT INTO audit_link VALUES (1, 700, 0, '', '')`}, 700},
		"the sequence is ahead": {[]string{insertLine, `ALTER TABLE audit ALTER seq RESTART 900`, `SELECT nextval('audit_seq_seq')`}, 900},
	} {
		t.Run(name, func(t *testing.T) {
			db := recordsOf(t, newMigratedDatabase(t))
			execSQL(t, db.watch, c.copied...)
			s := open(t, db.url)
			_, err := s.RegisterReplica(t.Context(), firstReplica)
			require.NoError(t, err)
			require.NoError(t, s.Record(t.Context(), lease.Audit{Action: "test"}))
			var seq int64
			require.NoError(t, db.watch.QueryRow(t.Context(), `SELECT seq FROM audit WHERE action = 'test'`).Scan(&seq))
			require.Equal(t, c.after+1, seq)
		})
	}
}

func TestARoleWithoutRightsOnSequencesRegisters(t *testing.T) {
	t.Parallel()
	db := recordsOf(t, newMigratedDatabase(t))
	role := db.watch.Config().Database
	execSQL(t, db.watch, `CREATE ROLE `+role+` LOGIN`, `GRANT ALL ON ALL TABLES IN SCHEMA public TO `+role)
	_, err := open(t, db.url+"&user="+role).RegisterReplica(t.Context(), firstReplica)
	require.NoError(t, err)
}

func TestAMigrationRunsAfterItsSequenceWasReset(t *testing.T) {
	t.Parallel()
	db := recordsOf(t, newMigratedDatabase(t))
	execSQL(t, db.watch, `DELETE FROM goose_db_version WHERE version_id >= 26`, `ALTER TABLE goose_db_version ALTER id RESTART`)
	require.NoError(t, postgres.Migrate(t.Context(), db.url))
}

func TestTheTableLockOutwaitsAutovacuum(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{Settings: map[string]string{"fsync": "off", "autovacuum_naptime": "1"}})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	db := recordsOf(t, server.Database(t))
	require.NoError(t, postgres.Migrate(t.Context(), db.url))
	s := open(t, db.url)
	execSQL(t, db.watch, `ALTER TABLE scope SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1)`, `BEGIN`,
		`INSERT INTO scope (id, name, epoch, state, reason) SELECT sha256(i::text::bytea), 'acme/environment:p' || i, 0, 'open', '' FROM generate_series(1, 20000) i`,
		`ROLLBACK`, `SELECT pg_stat_clear_snapshot()`)
	const vacuuming = `SELECT count(*) > 0 FROM pg_stat_progress_vacuum WHERE relid = 'scope'::regclass`

	awaitTrue(t, db.watch, vacuuming)
	_, err = s.RegisterReplica(t.Context(), firstReplica)
	require.NoError(t, err)
	awaitTrue(t, db.watch, vacuuming)
	require.NoError(t, saveSites(t, s))
}

func TestATableLockThatTimesOutNamesItsHolder(t *testing.T) {
	t.Parallel()
	db := recordsOf(t, newMigratedDatabase(t))
	s := open(t, db.url)
	execSQL(t, db.watch, `BEGIN`, `ANALYZE scope`)
	_, err := s.RegisterReplica(t.Context(), firstReplica)
	require.ErrorIs(t, err, store.ErrConflict)
	require.ErrorContains(t, err, fmt.Sprintf("process %d (ShareUpdateExclusiveLock, user postgres, ANALYZE scope)", db.watch.PgConn().PID()))
}

// The commit is durable on this server when it waits for its standby.
func TestASessionThatIsEndedInItsCommitHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{Settings: map[string]string{
		"fsync": "off", "synchronous_standby_names": "absent", "synchronous_commit": "local",
	}})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	db := recordsOf(t, server.Database(t))
	require.NoError(t, postgres.Migrate(t.Context(), db.url))
	s := open(t, db.url+"&synchronous_commit=on")

	saved := make(chan error, 1)
	go func() { saved <- s.SaveCopies(context.Background(), "", "V", "{}") }()
	awaitTrue(t, db.watch, `SELECT count(pg_terminate_backend(pid)) > 0 FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)
	require.ErrorIs(t, <-saved, store.ErrOutcomeUnknown)
}

func TestEnlist_DelaysNoGrantWhileItWaitsForAVacuum(t *testing.T) {
	t.Parallel()
	url := newMigratedDatabase(t)
	s := open(t, url)
	vacuum, grant := connectClient(t, url), connectClient(t, url)
	execSQL(t, vacuum, `BEGIN`, `ANALYZE scope`)
	registered := make(chan error, 1)
	go func() {
		err := store.ErrConflict
		for errors.Is(err, store.ErrConflict) { // as the start of a replica does
			_, err = s.RegisterReplica(t.Context(), firstReplica)
		}
		registered <- err
	}()
	awaitTrue(t, grant, `EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation')`)

	execSQL(t, grant, `BEGIN`, `LOCK TABLE scope IN ROW EXCLUSIVE MODE NOWAIT`, `COMMIT`)

	execSQL(t, vacuum, `COMMIT`)
	require.NoError(t, <-registered)
}
