package postgres_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	waitsForLock = `EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock')`
	sleeps       = `EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep')`
)

// pooledStore is a store behind PgBouncer, whose cancel requests are counted.
type pooledStore struct {
	*postgres.Store
	admin   *pgx.Conn
	cancels *pgtest.CancelCounter
}

func replacePort(url string, from uint16, to int) string {
	return strings.Replace(url, fmt.Sprintf(":%d/", from), fmt.Sprintf(":%d/", to), 1)
}

func openBehindPooler(t *testing.T) pooledStore {
	url := newMigratedDatabase(t)
	s := pooledStore{admin: connectClient(t, url)}
	port := s.admin.Config().Port
	s.cancels = pgtest.CountCancels(t, pgtest.Bouncer(t, port))
	var err error
	s.Store, err = postgres.Open(t.Context(), postgres.Config{URL: replacePort(url, port, s.cancels.Port), MaxConns: 3})
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// replaceTable puts a slow view in the place of a table.
func (s pooledStore) replaceTable(t *testing.T, table string, seconds int) {
	execSQL(t, s.admin, `ALTER TABLE `+table+` RENAME TO quick`,
		fmt.Sprintf(`CREATE VIEW %s AS SELECT * FROM quick WHERE (SELECT pg_sleep(%d)) IS NOT NULL`, table, seconds))
}

func TestPooler_GetsNoCancelRequestForASlowStatement(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		table string
		read  func(context.Context, pooledStore) error
	}{
		"a view":     {"audit", func(ctx context.Context, s pooledStore) error { _, err := s.Audit(ctx, "", 1); return err }},
		"a snapshot": {"lease", func(ctx context.Context, s pooledStore) error { _, err := s.Survey(ctx, 1); return err }},
		"a sweep":    {"lease", func(ctx context.Context, s pooledStore) error { _, err := s.Due(ctx, 0, 1); return err }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openBehindPooler(t)
			s.replaceTable(t, c.table, 3600)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()

			require.Error(t, c.read(ctx, s))
			deadline, _ := ctx.Deadline()
			require.False(t, time.Now().Before(deadline))

			awaitTrue(t, s.admin, `NOT `+sleeps)
			require.NoError(t, s.Close())
			require.Zero(t, s.cancels.Count())
		})
	}
}

// The store has one permit for views.
func TestPooler_AReaderThatLeavesKeepsItsPermitUntilTheStatementEnds(t *testing.T) {
	t.Parallel()
	s := openBehindPooler(t)
	s.replaceTable(t, "audit", 2)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	done := make(chan error, 1)
	go func() {
		_, err := s.Audit(ctx, "", 1)
		done <- err
	}()
	awaitTrue(t, s.admin, sleeps+` OR EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database()
		AND pid <> pg_backend_pid() AND query_start < now() - interval '2 s')`)
	leave()
	<-done

	_, err := s.Survey(t.Context(), 1)
	require.NoError(t, err)
	var stillSleeps bool
	require.NoError(t, s.admin.QueryRow(t.Context(), `SELECT `+sleeps).Scan(&stillSleeps))
	require.False(t, stillSleeps)
	require.Zero(t, s.cancels.Count())
}

func TestPooler_GetsNoCancelRequestForADeadlineDuringAQuickStatement(t *testing.T) {
	t.Parallel()
	s := openBehindPooler(t)
	for i := range 200 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*5*time.Microsecond)
		_ = s.Notices("").Notify(ctx, []string{"[]"}) // both outcomes are right
		cancel()
	}
	require.NoError(t, s.Close())
	require.Zero(t, s.cancels.Count())
}

// A statement is described before its timeout is set. Without the request, each retry would leave a process behind.
func TestPooler_GetsACancelRequestIfTheServerIsStuck(t *testing.T) {
	t.Parallel()
	s := openBehindPooler(t)
	execSQL(t, connectClient(t, s.admin.Config().ConnString()), `BEGIN`, `LOCK TABLE audit`)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	go s.Audit(ctx, "", 1)
	awaitTrue(t, s.admin, waitsForLock)

	leave()

	awaitTrue(t, s.admin, `NOT `+waitsForLock)
	require.EqualValues(t, 1, s.cancels.Count())
}

func TestMigrate_IgnoresTheStatementTimeoutOfTheRole(t *testing.T) {
	t.Parallel()
	for name, isPooled := range map[string]bool{"direct": false, "behind a pooler": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, _ := newOlderDatabase(t, 40)
			admin := connectClient(t, url)
			execSQL(t, admin, `ALTER DATABASE `+pgx.Identifier{admin.Config().Database}.Sanitize()+` SET statement_timeout = '7s'`,
				`CREATE TABLE seen (timeout text)`,
				`CREATE FUNCTION see() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen VALUES (current_setting('statement_timeout')); END $$`,
				`CREATE EVENT TRIGGER see ON ddl_command_end EXECUTE FUNCTION see()`)
			if isPooled {
				port := admin.Config().Port
				url = replacePort(url, port, pgtest.Bouncer(t, port))
			}

			require.NoError(t, postgres.Migrate(t.Context(), url))

			var seen []string
			require.NoError(t, admin.QueryRow(t.Context(), `SELECT array_agg(DISTINCT timeout) FROM seen`).Scan(&seen))
			require.Equal(t, []string{"0"}, seen)
			for range 6 { // each transaction keeps another connection of the pooler
				var timeout string
				client := connectClient(t, url)
				execSQL(t, client, `BEGIN`)
				require.NoError(t, client.QueryRow(t.Context(), `SHOW statement_timeout`).Scan(&timeout))
				require.Equal(t, "7s", timeout)
			}
		})
	}
}
