package postgres_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// blockedMigration is a migration that runs while another client has a transaction open.
type blockedMigration struct {
	blocker   *pgx.Conn
	interrupt context.CancelFunc
	done      chan error
	// message is the first one that has named the blocker.
	message string
}

func connectClient(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

// blockMigration returns when the migration has named the blocker, which has run the statement.
func blockMigration(t *testing.T, url string, blocker *pgx.Conn, statement string) blockedMigration {
	t.Helper()
	execSQL(t, blocker, `BEGIN`, statement)
	return startBlockedMigration(t, url, blocker, statement)
}

// startBlockedMigration is blockMigration for a blocker whose transaction is open already.
func startBlockedMigration(t *testing.T, url string, blocker *pgx.Conn, statement string) blockedMigration {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	m := blockedMigration{blocker: blocker, interrupt: cancel, done: make(chan error, 1)}
	output, progress := io.Pipe()
	defer output.Close()
	go func() {
		defer progress.Close()
		m.done <- postgres.MigrateWithProgress(ctx, url, progress)
	}()
	name := fmt.Sprintf("process %d (user postgres, idle in transaction, %s)", blocker.PgConn().PID(), statement)
	for lines := bufio.NewScanner(output); !strings.Contains(m.message, name); m.message = lines.Text() {
		if !lines.Scan() {
			t.Fatalf("the migration has ended with %v after %q", <-m.done, m.message)
		}
	}
	return m
}

func (m blockedMigration) finish(t *testing.T) {
	t.Helper()
	execSQL(t, m.blocker, `COMMIT`)
	require.NoError(t, <-m.done)
}

func TestMigrate_GivesWayWhileATableIsLocked(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		schema    int64
		statement string
	}{
		"in a transaction":      {42, `SELECT FROM scope`},
		"beside an index build": {39, `DELETE FROM incarnation`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, _ := newOlderDatabase(t, c.schema)
			m := blockMigration(t, url, connectClient(t, url), c.statement)
			require.Contains(t, m.message, "Retrying in 5s")
			execSQL(t, connectClient(t, url), c.statement) // it does not queue behind the migration
			m.finish(t)
			open(t, url)
		})
	}
}

func TestMigrate_NamesTheBlockerBehindAPoolerUntilItIsInterrupted(t *testing.T) {
	t.Parallel()
	url, _ := newOlderDatabase(t, 42)
	blocker := connectClient(t, url)
	port := blocker.Config().Port
	pooler := strings.Replace(url, fmt.Sprintf(":%d/", port), fmt.Sprintf(":%d/", pgtest.Bouncer(t, port)), 1)
	m := blockMigration(t, pooler, blocker, `SELECT FROM scope`)
	require.Contains(t, m.message, "Retrying in 5s")

	m.interrupt()

	err := <-m.done
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "repeat the command")
}

// Migration 41 runs in a transaction on the same connection, just before the index build.
func TestMigrate_GivesAnIndexBuildNoLockTimeout(t *testing.T) {
	t.Parallel()
	url, _ := newOlderDatabase(t, 40)
	m := blockMigration(t, url, connectClient(t, url), `DELETE FROM audit`)
	require.Contains(t, m.message, "Still waiting")
	m.finish(t)
}

func TestMigrate_WaitsForTheIndexBuildOfAnInterruptedRun(t *testing.T) {
	t.Parallel()
	url, _ := newOlderDatabase(t, 41)
	blocker, earlier := connectClient(t, url), connectClient(t, url)
	execSQL(t, blocker, `BEGIN ISOLATION LEVEL REPEATABLE READ`, `SELECT FROM scope`)
	execSQL(t, earlier, `SET application_name = 'forgeyard migrate EARLIER'`)
	build := earlier.PgConn().Exec(t.Context(), `CREATE INDEX CONCURRENTLY audit_decisions ON audit (at)`)
	awaitTrue(t, connectClient(t, url), `EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'virtualxid')`)

	startBlockedMigration(t, url, blocker, `SELECT FROM scope`).finish(t)

	require.NoError(t, build.Close())
	open(t, url)
}
