package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/storetest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// records is one database; every Open is a replica with a pool of its own.
type records struct {
	url string
	// watch is connected already: a transaction is paused until another one is seen to
	// wait for it.
	watch *pgx.Conn
}

func recordsOf(t testing.TB, url string) records {
	t.Helper()
	watch, err := pgx.Connect(context.Background(), url)
	require.NoError(t, err)
	t.Cleanup(func() { watch.Close(context.Background()) })
	return records{url, watch}
}

func (r records) Open(t testing.TB) store.Store { return open(t, r.url) }

func open(t testing.TB, url string) *postgres.Store {
	t.Helper()
	s, err := postgres.Open(context.Background(), postgres.Config{URL: url, MaxConns: 8, MaxTTL: storetest.MaxTTL, MaxPause: time.Minute})
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// Waiting asks the server which transactions of this database wait for a lock.
func (r records) Waiting(t testing.TB) int64 {
	t.Helper()
	var n int64
	err := r.watch.QueryRow(context.Background(), `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`).Scan(&n)
	require.NoError(t, err)
	return n
}

// newMigratedDatabase makes a fresh database with the schema.
func newMigratedDatabase(t testing.TB) string {
	t.Helper()
	return pgtest.Migrated(t, postgres.Migrate)
}

func TestConformance_OnPostgres(t *testing.T) {
	t.Parallel()
	storetest.Run(t, harness)
}

func harness(t testing.TB) storetest.DB { return recordsOf(t, newSerializableDatabase(t)) }

// The two cases that only a store with many writers can fail are named here as
// well, so that a search for the field case finds them.

// Field case FC-93: One statement locked a scope and loaded its leases. It saw the new scope row with the old list of
// leases, so a full scope was granted once more (Postgres).
// Here: Everything that a decision depends on is loaded in a later statement. Each kind of record has a test.
func TestFC93_AWaitingAcquirerIsShownTheLeaseThatWasGrantedMeanwhile(t *testing.T) {
	t.Parallel()
	storetest.RunCase(t, harness, "FC93")
}

// Field case FC-94: The generation was raised while a grant waited for its row lock, and the grant used the old one
// (Postgres).
// Here: The generation is read after the locks. A raise locks the table of scopes.
func TestFC94_ARaiseWaitsForAGrantingTransaction(t *testing.T) {
	t.Parallel()
	storetest.RunCase(t, harness, "FC94")
}
