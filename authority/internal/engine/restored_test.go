package engine_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func executeSQL(t *testing.T, url, statement string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(context.Background())
	_, err = conn.Exec(t.Context(), statement)
	require.NoError(t, err)
}

// The same server with the same timeline has fewer commits than before: the next request for
// any scope waits, at each replica, and the generation rises once.
func TestFC97_ARestoredCopyIsNoticedByTheNextGrant(t *testing.T) {
	t.Parallel()
	url := newDatabase(t)
	first := startEngine(t, openPostgres(t, url), newOptions(clock.System()))
	second := startEngine(t, openPostgres(t, url), newOptions(clock.System()))
	a, b := registerNode(t, first, "node-a"), registerNode(t, second, "node-b")
	require.Equal(t, lease.Acquired, acquireScope(t, first, a, environmentScope(t, "one")).Code)
	before := first.History().Generation

	executeSQL(t, url, `UPDATE incarnation SET commits = 1`)
	require.Equal(t, lease.HistoryCut, acquireScope(t, first, a, environmentScope(t, "two")).Reason)
	require.Equal(t, lease.HistoryCut, acquireScope(t, second, b, environmentScope(t, "two")).Reason)
	require.Greater(t, first.History().Generation, before)
	require.Equal(t, first.History().Generation, second.History().Generation, "one cut, one raise")
}

// Nobody is left who knows whether an older copy was restored: the first replica that starts
// waits, and so does one that starts while it waits.
func TestFC97_AStartWithoutOutsideMemoryWaitsForTheLongestLease(t *testing.T) {
	t.Parallel()
	url := newDatabase(t)
	former := startEngine(t, openPostgres(t, url), newOptions(clock.System()))
	n := registerNode(t, former, "node-a")
	require.Equal(t, lease.Acquired, acquireScope(t, former, n, environmentScope(t, "one")).Code)
	former.Close()
	executeSQL(t, url, `UPDATE incarnation SET renewed_at = renewed_at - interval '1 hour'`)
	for range 2 {
		e := startEngine(t, openPostgres(t, url), newOptions(clock.System()))
		require.Equal(t, lease.HistoryCut, acquireScope(t, e, n, environmentScope(t, "two")).Reason)
		require.Equal(t, lease.Renewed, sendHeartbeat(t, e, n).Code, "leases of before go on")
	}
}

func TestFC98_ADataLossReachesEveryPageOfScopes(t *testing.T) {
	t.Parallel()
	url, o := newDatabase(t), newOptions(clock.System())
	o.Policies = func(scope.Scope) lease.Policy { p := policy; p.OnUncleanEnd = lease.ReconcileAfter; return p }
	s := openPostgres(t, url)
	e := startEngine(t, s, o)
	n := registerNode(t, e, "node-a")
	const held, old = 20, 11_000
	for i := range held {
		require.Equal(t, lease.Acquired, acquireScope(t, e, n, environmentScope(t, fmt.Sprint("held-", i))).Code)
	}
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(context.Background())
	_, err = conn.CopyFrom(t.Context(), pgx.Identifier{"scope"}, []string{"id", "name", "epoch", "state", "reason", "queued"}, pgx.CopyFromSlice(old, func(i int) ([]any, error) {
		sc := environmentScope(t, fmt.Sprint("old-", i))
		id := sc.ID()
		return []any{id[:], sc.String(), 1, "open", "", 1}, nil // an idle scope would be left to its first use
	}))
	require.NoError(t, err)

	require.NoError(t, e.HandleDataLoss(t.Context(), "test"))
	closed, err := s.Closed(t.Context(), 2*old)
	require.NoError(t, err)
	require.Equal(t, held+old, len(closed))
	set, err := s.Set(t.Context(), n.session, nil)
	require.NoError(t, err)
	require.EqualValues(t, 1+2*held, set.Version.Version, "one for each grant, and one for each drain")
}
