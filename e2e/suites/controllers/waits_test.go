package controllers_test

import (
	"database/sql"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/shards"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// recordWriters lets each row of the guide's table say who has written it last.
const recordWriters = `
	ALTER TABLE applied ADD writer text;
	CREATE FUNCTION record_writer() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN
		NEW.writer := current_setting('application_name');
		RETURN NEW;
	END $$;
	CREATE TRIGGER record_writer BEFORE INSERT OR UPDATE ON applied FOR EACH ROW EXECUTE FUNCTION record_writer()`

func createDatabase(t *testing.T, schema string) (url string) {
	url = pgtest.Database(t)
	db := openDatabase(t, url)
	require.NoError(t, postgres.Install(t.Context(), db))
	_, err := db.ExecContext(t.Context(), schema+recordWriters)
	require.NoError(t, err)
	return url
}

func openDatabase(t *testing.T, url string) *sql.DB {
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

// awaitRows waits until a FROM clause selects at least want rows.
func awaitRows(t *testing.T, db *sql.DB, want int, from string) {
	t.Helper()
	var got int
	poll.Until(waitTimeout, pollInterval, func() bool {
		require.NoError(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM "+from).Scan(&got))
		return got >= want
	})
	require.GreaterOrEqual(t, got, want, from)
}

func startReplica(t *testing.T, system *shards.Forgeyard, replica int, providerURL string) *cluster.Process {
	p, err := system.StartReplica(t.Context(), replica, providerURL)
	require.NoError(t, err)
	t.Cleanup(func() { p.Kill() })
	return p
}

func TestGuideController_FreezeInTransactionStallsNoStandby(t *testing.T) {
	const (
		poolSize        = 4
		preferredShards = 67
	)
	system := startSystem(t)
	url := system.DatabaseURL
	db := openDatabase(t, url)
	plans := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(plans.Close)

	system.DatabaseURL = url + "&application_name=frozen"
	frozen := startReplica(t, system, 0, plans.URL)
	awaitRows(t, db, shards.Count, "forgeyard.fence_mark")
	system.DatabaseURL = url + "&application_name=standby"
	startReplica(t, system, 1, plans.URL)
	awaitRows(t, db, preferredShards, "applied WHERE writer = 'standby'")

	// TRUNCATE locks the table, which stops each transaction between its fence and its write.
	// It also makes the standby write its own shards again.
	barrier, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = barrier.ExecContext(t.Context(), "TRUNCATE applied")
	require.NoError(t, err)
	awaitRows(t, db, poolSize, "pg_stat_activity WHERE application_name = 'frozen' AND wait_event = 'relation'")
	freezes := freeze.StartWatcher(t.Context())
	require.NoError(t, frozen.Pause())
	frozenAt := time.Now()
	require.NoError(t, barrier.Commit())

	awaitRows(t, db, shards.Count, "applied WHERE writer = 'standby'")
	took := time.Since(frozenAt)
	t.Logf("the standby has written all shards %s after the freeze", took)
	require.Less(t, took, afterSilence+freezes.MeasureLongest())

	// Postgres has closed every connection of the pool, and the replica must recover from that.
	require.NoError(t, frozen.Resume())
	awaitRows(t, db, preferredShards, "applied WHERE writer = 'frozen'")
}

func TestGuideController_WriteWithoutResponseStopsNoShard(t *testing.T) {
	system := startSystem(t)
	var hasHung atomic.Bool
	plans := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/plans/7" && !hasHung.Swap(true) {
			<-t.Context().Done()
		}
	}))
	t.Cleanup(plans.Close)

	startReplica(t, system, 0, plans.URL)
	awaitRows(t, openDatabase(t, system.DatabaseURL), shards.Count, "applied")
	require.True(t, hasHung.Load())
}
