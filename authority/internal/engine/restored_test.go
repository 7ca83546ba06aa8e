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

func execute(t *testing.T, url, statement string) {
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
	first := start(t, openPostgres(t, url), options(clock.System()))
	second := start(t, openPostgres(t, url), options(clock.System()))
	a, b := register(t, first, "node-a"), register(t, second, "node-b")
	require.Equal(t, lease.Acquired, acquire(t, first, a, environment(t, "one")).Code)
	before := first.History().Generation

	execute(t, url, `UPDATE incarnation SET commits = 1`)
	require.Equal(t, lease.HistoryCut, acquire(t, first, a, environment(t, "two")).Reason)
	require.Equal(t, lease.HistoryCut, acquire(t, second, b, environment(t, "two")).Reason)
	require.Greater(t, first.History().Generation, before)
	require.Equal(t, first.History().Generation, second.History().Generation, "one cut, one raise")
}

// Nobody is left who knows whether an older copy was restored: the first replica that starts
// waits, and so does one that starts while it waits.
func TestFC97_AStartWithoutOutsideMemoryWaitsForTheLongestLease(t *testing.T) {
	t.Parallel()
	url := newDatabase(t)
	former := start(t, openPostgres(t, url), options(clock.System()))
	n := register(t, former, "node-a")
	require.Equal(t, lease.Acquired, acquire(t, former, n, environment(t, "one")).Code)
	former.Close()
	execute(t, url, `UPDATE incarnation SET renewed_at = renewed_at - interval '1 hour'`)
	for range 2 {
		e := start(t, openPostgres(t, url), options(clock.System()))
		require.Equal(t, lease.HistoryCut, acquire(t, e, n, environment(t, "two")).Reason)
		require.Equal(t, lease.Renewed, beat(t, e, n).Code, "leases of before go on")
	}
}

func TestFC98_ADataLossReachesEveryPageOfScopes(t *testing.T) {
	t.Parallel()
	url, o := newDatabase(t), options(clock.System())
	o.Policies = func(scope.Scope) lease.Policy { p := policy; p.OnUncleanEnd = lease.ReconcileAfter; return p }
	s := openPostgres(t, url)
	e := start(t, s, o)
	n := register(t, e, "node-a")
	const held, old = 20, 11_000
	for i := range held {
		require.Equal(t, lease.Acquired, acquire(t, e, n, environment(t, fmt.Sprint("held-", i))).Code)
	}
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(context.Background())
	_, err = conn.CopyFrom(t.Context(), pgx.Identifier{"scope"}, []string{"id", "name", "epoch", "state", "reason"}, pgx.CopyFromSlice(old, func(i int) ([]any, error) {
		sc := environment(t, fmt.Sprint("old-", i))
		id := sc.ID()
		return []any{id[:], sc.String(), 1, "open", ""}, nil
	}))
	require.NoError(t, err)

	require.NoError(t, e.Cut(t.Context(), "test"))
	closed, err := s.Closed(t.Context(), 2*old)
	require.NoError(t, err)
	require.Equal(t, held+old, len(closed))
	set, err := s.Set(t.Context(), n.session, nil)
	require.NoError(t, err)
	require.EqualValues(t, 1+2*held, set.Version.Version, "one for each grant, and one for each drain")
}
