package scale_test

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// BenchmarkFailover recovers from the promotion of a standby that lacks a hundred grants, beside ten
// thousand scopes that were granted before, and beside a million.
func BenchmarkFailover(b *testing.B) {
	smallTime, smallMemory := measureRecovery(b, 10_000)
	largeTime, largeMemory := measureRecovery(b, 1_000_000)
	b.Logf("recovery: %.3f s and %.0f MB beside 10,000 scopes, %.3f s and %.0f MB beside 1,000,000", smallTime, smallMemory/1e6, largeTime, largeMemory/1e6)
	reportFigure(b, "1,000,000 old scopes: time of a recovery, 10,000 = 1", largeTime/smallTime, measure.AtMost(2))
	reportFigure(b, "the same: memory of the authority, 10,000 = 1", largeMemory/smallMemory, measure.AtMost(2))
}

// measureRecovery returns the seconds from the change of the server to the new generation, and the memory of
// the authority then.
func measureRecovery(b *testing.B, scopes int) (seconds, bytes float64) {
	s := startSiteBehindRelay(b)
	s.addScopes(scopes)
	_, err := s.db.Exec(b.Context(), "UPDATE scope SET epoch = 1")
	require.NoError(b, err)
	n := s.connectCrowd("runner", 1).Nodes[0]
	standby, err := pgtest.New(b.Context(), pgtest.Options{Basebackup: s.postgres})
	require.NoError(b, err)
	b.Cleanup(standby.Stop)
	standby.Kill() // it follows no more
	require.NoError(b, standby.Start(b.Context()))
	require.NoError(b, standby.Promote(b.Context()))
	for i := range 100 {
		_, err := n.Hold(knownScope(i), n.Name)
		require.NoError(b, err)
	}

	s.db, err = pgx.Connect(b.Context(), standby.URL("postgres"))
	require.NoError(b, err)
	s.postgres.Kill()
	s.way.Target(net.JoinHostPort("127.0.0.1", strconv.Itoa(standby.Port)))
	s.way.Cut()
	began := time.Now()
	_, _ = n.Hold(knownScope(100), n.Name) // so that the replica need not wait for its sweep; the request itself may fail
	require.True(b, poll.Until(waitTimeout, time.Millisecond, func() bool {
		return s.queryNumber("SELECT count(*)::float8 FROM authority WHERE timeline <> '00000001'") == 1
	}))
	seconds = time.Since(began).Seconds()
	require.GreaterOrEqual(b, s.queryNumber("SELECT count(*)::float8 FROM lease WHERE state = 'live'"), 100.0)
	bytes, _ = s.readMemory("failover-" + strconv.Itoa(scopes))
	return seconds, bytes
}
