package replicas_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/host/atomicfile/disktest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/sidecar"
)

// shortSession is a session that a test can outwait.
func shortSession() sidecar.SessionConfig {
	return sidecar.SessionConfig{
		TTL:            6 * time.Second,
		Interval:       time.Second,
		UncertainAfter: 3 * time.Second,
		KillGrace:      500 * time.Millisecond,
		Margin:         time.Second,
	}
}

// steadySession is one for hundreds of sidecars that share two cores with their
// authorities: ten seconds is what such a machine can starve nobody for.
func steadySession() sidecar.SessionConfig {
	return sidecar.SessionConfig{
		TTL:            10 * time.Second,
		Interval:       2 * time.Second,
		UncertainAfter: 6 * time.Second,
		KillGrace:      time.Second,
		Margin:         time.Second,
	}
}

// longSession is one that outlives an outage of seconds, and what a busy machine adds.
func longSession() sidecar.SessionConfig {
	s := sidecar.DefaultConfig().Session
	s.TTL = 30 * time.Second
	s.UncertainAfter = 20 * time.Second
	s.Margin = 4 * time.Second
	s.Grace = 0
	return s
}

// site is three authorities on one Postgres.
type site struct {
	*fixture.Stack
	t        *testing.T
	disks    string // of the sidecars
	postgres *pgtest.Server
	url      string
}

const lockDelay = 2500 * time.Millisecond // the default

func newSite(t *testing.T) *site {
	t.Helper()
	s := newDatabase(t)
	s.startReplicas(func(int) cluster.Serving { return cluster.Serving{PostgresURL: s.url} })
	return s
}

// newDatabase is a site without authorities.
func newDatabase(t *testing.T) *site {
	t.Helper()
	s := &site{Stack: fixture.New(t), t: t}
	// Each sidecar has a disk of its own in the field: hundreds of them that sync
	// one shared disk would measure nothing but that.
	s.disks, _ = disktest.DirInMemory(t)
	// A shared disk that stalls would stop the renewals of all tests at once. A killed server loses nothing
	// without a sync, because the kernel keeps its writes.
	settings := map[string]string{"fsync": "off"}
	var err error
	s.postgres, err = pgtest.New(t.Context(), pgtest.Options{Settings: settings})
	require.NoError(t, err)
	t.Cleanup(s.postgres.Stop)
	s.url = s.postgres.URL("postgres")
	return s
}

// startReplicas starts the replicas.
func (s *site) startReplicas(how func(replica int) cluster.Serving) {
	s.t.Helper()
	for i := range 3 {
		serving := how(i)
		serving.Policy = map[string]any{
			"version": 1, "rules": []any{map[string]any{"match": "acme/*", "why": "scenarios", "on_unclean_end": "free"}},
		}
		s.StartAuthority(serving)
	}
}

func (s *site) addresses() []string {
	var out []string
	for _, a := range s.Replicas {
		out = append(out, a.Nodes)
	}
	return out
}

// query asks Postgres itself.
func (s *site) query(sql string, to ...any) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, s.url)
	require.NoError(s.t, err)
	defer conn.Close(ctx)
	require.NoError(s.t, conn.QueryRow(ctx, sql).Scan(to...))
}

// lostLeases counts what ended otherwise than by its own release.
func (s *site) lostLeases() int {
	s.t.Helper()
	var n int
	s.query(`SELECT count(*) FROM lease WHERE state IN ('ended', 'draining') AND end_reason <> 'released'`, &n)
	return n
}

// watchRenewalGaps watches the renewals in Postgres until stop, which returns the longest
// time that any session went without one.
func (s *site) watchRenewalGaps(ttl time.Duration) (stop func() time.Duration) {
	s.t.Helper()
	conn, err := pgx.Connect(s.t.Context(), s.url)
	require.NoError(s.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	longest := make(chan time.Duration, 1)
	go func() {
		defer conn.Close(context.Background())
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		var most time.Duration
		for {
			select {
			case <-ctx.Done():
				longest <- most
				return
			case <-tick.C:
			}
			var left time.Duration
			if err := conn.QueryRow(ctx, `SELECT min(expires_at - clock_timestamp()) FROM session WHERE ended = ''`).Scan(&left); err == nil {
				most = max(most, ttl-left)
			}
		}
	}()
	return func() time.Duration {
		cancel()
		return <-longest
	}
}

// waitUntil polls until it is true.
func waitUntil(t *testing.T, within time.Duration, what string, isTrue func() bool) time.Duration {
	t.Helper()
	began := time.Now()
	require.True(t, poll.Until(within, 25*time.Millisecond, isTrue), "not within %s: %s", within, what)
	return time.Since(began)
}

// letTimePass waits for wall time to go by: what is watched is that nothing happens.
func letTimePass(t *testing.T, d time.Duration) {
	t.Helper()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.Context().Done():
	}
}
