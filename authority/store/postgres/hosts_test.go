package postgres_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// An address may name every server of a cluster. One that says nothing and one that
// is a standby are passed over.
func TestOfSeveralHostsThePrimaryIsUsed(t *testing.T) {
	t.Parallel()
	primary := startServer(t, pgtest.Options{})
	url := primary.Database(t)
	require.NoError(t, postgres.Migrate(t.Context(), url))
	standby := startServer(t, pgtest.Options{Basebackup: primary})
	mute, err := net.Listen("tcp", "127.0.0.1:0") // nobody accepts: the kernel connects, and no response comes
	require.NoError(t, err)
	defer mute.Close()

	var name string
	_, err = fmt.Sscanf(url, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/%%s", primary.Port), &name)
	require.NoError(t, err)
	url = fmt.Sprintf("postgres://postgres@%s,127.0.0.1:%d,127.0.0.1:%d/%s", mute.Addr(), standby.Port, primary.Port, name)
	var s *postgres.Store
	for range 5 { // a short pause of the machine uses up the timeout of a host
		if s, err = postgres.Open(t.Context(), postgres.Config{URL: url, MaxConns: 4, MaxTTL: time.Minute}); err == nil {
			break
		}
	}
	require.NoError(t, err)
	defer s.Close()
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	_, err = raiseEpoch(t.Context(), s, sc)
	require.NoError(t, err)
}

// A primary that became a standby keeps no connection of the pool: by the same address
// another server may be the primary now.
func TestNoConnectionToAFormerPrimaryIsKept(t *testing.T) {
	t.Parallel()
	pg := startServer(t, pgtest.Options{})
	url := pg.Database(t)
	require.NoError(t, postgres.Migrate(t.Context(), url))
	s := open(t, url)
	inside := make(chan struct{})
	ended := occupyPool(t, s, inside) // one connection each
	close(inside)
	for range cap(ended) {
		require.NoError(t, <-ended)
	}
	watch, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer watch.Close(context.Background())
	pids := func() (found []int32) {
		rows, err := watch.Query(t.Context(), `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()`)
		require.NoError(t, err)
		found, err = pgx.CollectRows(rows, pgx.RowTo[int32])
		require.NoError(t, err)
		return found
	}
	former := pids()
	require.GreaterOrEqual(t, len(former), cap(ended))
	for _, sql := range []string{`ALTER SYSTEM SET default_transaction_read_only = on`, `SELECT pg_reload_conf()`} {
		_, err = watch.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for err == nil { // until the server has read its configuration
		<-tick.C
		_, err = raiseEpoch(t.Context(), s, sc)
	}
	require.ErrorIs(t, err, store.ErrUnavailable)
	kept := func(pid int32) bool { return slices.Contains(former, pid) }
	for slices.ContainsFunc(pids(), kept) { // the test's own limit bounds the wait
		<-tick.C
	}
}
