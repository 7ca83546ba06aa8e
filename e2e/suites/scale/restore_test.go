package scale_test

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/crowd"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/measure"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// BenchmarkRestore measures the CPU time from a restore to the first grant, with a hundred idle scopes and
// with a million. It counts the authority and Postgres.
func BenchmarkRestore(b *testing.B) {
	for _, store := range []string{"Postgres", "SQLite"} {
		b.Run(store, func(b *testing.B) {
			few := measureRestore(b, store, 100)
			many := measureRestore(b, store, 1_000_000)
			b.Logf("100 idle scopes: %s; 1,000,000: %s", few, many)
			figure := store + ", 1,000,000 idle scopes: CPU time from a restore to the first grant, 100 = 1"
			reportFigure(b, figure, many.Seconds()/few.Seconds(), measure.AtMost(2))
		})
	}
}

func measureRestore(b *testing.B, store string, scopes int) time.Duration {
	r := startRestorable(b, store)
	defer r.stop()
	require.NoError(b, r.Authority.Stop())
	r.addIdleScopes(scopes)
	r.markAsRestored()

	before := r.readPostgresTime()
	require.NoError(b, r.Authority.Resurrect(b.Context()))
	r.grantFirstLease(knownScope(0))
	authority, err := measure.TreeTime(r.Authority.PID())
	require.NoError(b, err)
	return authority + r.readPostgresTime() - before
}

// restorable is an authority with the default policies, and its database.
type restorable struct {
	*fixture.Stack
	b        *testing.B
	postgres *pgtest.Server // nil: the embedded store
}

func startRestorable(b *testing.B, store string) *restorable {
	r := &restorable{b: b}
	serving := cluster.Serving{Policy: map[string]any{"version": 1}, Timing: map[string]any{"max_ttl": ttl.String()}}
	if store == "Postgres" {
		var err error
		r.postgres, err = pgtest.New(b.Context(), pgtest.Options{Settings: map[string]string{"shared_buffers": "128MB"}})
		require.NoError(b, err)
		serving.PostgresURL = r.postgres.URL("postgres")
	}
	r.Stack = fixture.Start(b, serving)
	return r
}

func (r *restorable) stop() {
	_ = r.Authority.Kill() // it may have ended
	if r.postgres != nil {
		r.postgres.Stop()
	}
}

// openDatabase opens the store of the stopped authority.
func (r *restorable) openDatabase() *sql.DB {
	driver, source := "sqlite", filepath.Join(r.Authority.StoreDir(), "authority.db")
	if r.postgres != nil {
		driver, source = "pgx", r.postgres.URL("postgres")
	}
	db, err := sql.Open(driver, source)
	require.NoError(r.b, err)
	return db
}

// addIdleScopes writes the rows of scopes that were granted once, long ago.
func (r *restorable) addIdleScopes(scopes int) {
	const firstEpoch = 1<<epoch.CounterBits + 1
	db := r.openDatabase()
	defer db.Close()
	tx, err := db.Begin()
	require.NoError(r.b, err)
	insert, err := tx.Prepare(`INSERT INTO scope (id, name, epoch, state, reason) VALUES ($1, $2, $3, 'open', '')`)
	require.NoError(r.b, err)
	for i := range scopes {
		s, err := scope.Parse(knownScope(i))
		require.NoError(r.b, err)
		id := s.ID()
		_, err = insert.Exec(id[:], s.String(), firstEpoch)
		require.NoError(r.b, err)
	}
	require.NoError(r.b, tx.Commit())
}

// markAsRestored leaves the store as a restore does: in another Postgres cluster, or without its marker.
func (r *restorable) markAsRestored() {
	if r.postgres == nil {
		require.NoError(r.b, os.Remove(filepath.Join(r.Authority.MarkerDir(), "outside.db")))
		return
	}
	db := r.openDatabase()
	defer db.Close()
	for _, statement := range []string{
		`UPDATE authority SET system_id = 'another'`,
		`VACUUM ANALYZE`, // or autovacuum does it during the measurement
		`CHECKPOINT`,
	} {
		_, err := db.Exec(statement)
		require.NoError(r.b, err)
	}
}

func (r *restorable) readPostgresTime() time.Duration {
	if r.postgres == nil {
		return 0
	}
	used, err := measure.TreeTime(r.postgres.PID())
	require.NoError(r.b, err)
	return used
}

// grantFirstLease waits out the pause, ends the recovery, and acquires a scope that was idle.
func (r *restorable) grantFirstLease(name string) {
	b := r.b
	conn, ctx := r.dialAsAdmin()
	defer conn.Close()
	waitForStatus := func(isReached func(*pb.GetStatusResponse) bool) {
		require.True(b, poll.Until(waitTimeout, sweep, func() bool { // seldom, because each request takes CPU time
			status, err := pb.NewConcurrencyServiceClient(conn).GetStatus(ctx, &pb.GetStatusRequest{})
			return err == nil && isReached(status)
		}))
	}
	waitForStatus(func(s *pb.GetStatusResponse) bool { return !s.GetTimePause() })
	ended, err := pb.NewBlockedServiceClient(conn).ReopenScopes(ctx, &pb.ReopenScopesRequest{
		CommandId:   ulid.Make().String(),
		Seen:        "benchmark",
		EndRecovery: true,
	})
	require.NoError(b, err)
	require.True(b, ended.GetRecoveryEnd().GetWasNeeded(), "the authority has noticed the restore")
	waitForStatus(func(s *pb.GetStatusResponse) bool { return !s.GetIdleScopesClosed() })

	nodes, err := crowd.Gather(b.Context(), r.Authority, crowd.Config{Nodes: 1, TTL: ttl, Interval: interval})
	require.NoError(b, err)
	_, err = nodes.Nodes[0].Hold(name, "first")
	require.NoError(b, err)
}

// dialAsAdmin connects to the operator API. The context has the token.
func (r *restorable) dialAsAdmin() (*grpc.ClientConn, context.Context) {
	trust, err := credentials.NewClientTLSFromFile(r.Authority.CA, "")
	require.NoError(r.b, err)
	conn, err := grpc.NewClient(r.Authority.OperatorAPI, grpc.WithTransportCredentials(trust))
	require.NoError(r.b, err)
	token, err := os.ReadFile(r.Authority.AdminTokenFile)
	require.NoError(r.b, err)
	return conn, metadata.AppendToOutgoingContext(r.b.Context(), "authorization", "Bearer "+string(token))
}
