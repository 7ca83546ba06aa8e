package scale_test

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/crowd"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// The defaults of the product.
const (
	ttl       = 15 * time.Second
	lockDelay = 2500 * time.Millisecond
	sweep     = time.Second
)

// waitTimeout bounds a wait for something that must happen.
const waitTimeout = 10 * time.Minute

func defaultSession() cluster.Session {
	return cluster.Session{TTL: ttl, Interval: interval, UncertainAfter: 9 * time.Second, KillGrace: 3 * time.Second, Margin: time.Second}
}

// site is an authority with TLS on a Postgres of its own, with fsync. All scopes have the policy free.
type site struct {
	*fixture.Stack
	b        *testing.B
	postgres *pgtest.Server
	db       *pgx.Conn
	way      *relay.Relay // from the authority to Postgres; nil: there is none
}

func startSite(b *testing.B) *site {
	return startSiteAt(b, func(s *site) string { return s.postgres.URL("postgres") })
}

// startSiteBehindRelay lets the benchmark lead the authority to another server.
func startSiteBehindRelay(b *testing.B) *site {
	return startSiteAt(b, func(s *site) (url string) {
		var err error
		s.way, err = relay.New(net.JoinHostPort("127.0.0.1", strconv.Itoa(s.postgres.Port)))
		require.NoError(b, err)
		b.Cleanup(s.way.Close)
		return "postgres://postgres@" + s.way.Addr + "/postgres?sslmode=disable"
	})
}

func startSiteAt(b *testing.B, urlOf func(*site) string) *site {
	s := &site{Stack: fixture.New(b), b: b}
	var err error
	s.postgres, err = pgtest.New(b.Context(), pgtest.Options{Settings: map[string]string{"shared_buffers": "128MB"}}) // as Debian installs it
	require.NoError(b, err)
	b.Cleanup(s.postgres.Stop)
	s.StartAuthority(cluster.Serving{
		PostgresURL: urlOf(s),
		More:        map[string]any{"profiling": true, "log": map[string]any{"format": "json"}},
		Policy: map[string]any{"version": 1, "rules": []any{
			map[string]any{"match": "acme/*", "why": "benchmark", "on_unclean_end": "free", "queue_limit": manyWaiters},
		}},
	})
	s.db, err = pgx.Connect(b.Context(), s.postgres.URL("postgres"))
	require.NoError(b, err)
	b.Cleanup(func() { s.db.Close(b.Context()) })
	return s
}

// connectCrowd connects nodes that live as long as the benchmark.
func (s *site) connectCrowd(prefix string, nodes int) *crowd.Crowd {
	c, err := crowd.Gather(s.b.Context(), s.Authority, crowd.Config{Prefix: prefix, Nodes: nodes, TTL: ttl, Interval: interval})
	require.NoError(s.b, err)
	return c
}

// queryNumber returns the result of a query.
func (s *site) queryNumber(query string, args ...any) (n float64) {
	require.NoError(s.b, s.db.QueryRow(s.b.Context(), query, args...).Scan(&n), query)
	return n
}

// cpuTimes returns the processor time of the authority and of Postgres so far.
func (s *site) cpuTimes() (authority, postgres time.Duration) {
	authority, err := measure.TreeTime(s.Authority.Process.PID())
	require.NoError(s.b, err)
	postgres, err = measure.TreeTime(s.postgres.PID())
	require.NoError(s.b, err)
	return authority, postgres
}

// profilePath returns the file for a profile, or nothing if none was asked for.
func (s *site) profilePath(name string) string {
	dir := os.Getenv("PROFILES")
	if dir == "" {
		return ""
	}
	require.NoError(s.b, os.MkdirAll(dir, 0o755))
	return filepath.Join(dir, name+".pprof")
}

// startProfile starts a CPU profile of the authority, if profiles were asked for. wait blocks until it is written.
func (s *site) startProfile(name string, length time.Duration) (wait func()) {
	path := s.profilePath(name)
	if path == "" {
		return func() {}
	}
	written := make(chan error, 1)
	go func() { written <- measure.Profile(s.b.Context(), s.Authority.Ops, length, path) }()
	return func() { require.NoError(s.b, <-written) }
}

// readMemory returns the bytes that the authority has allocated, and those of them that are not garbage.
func (s *site) readMemory(name string) (own, live float64) {
	m, err := measure.MemoryOf(s.Authority.Process.PID())
	require.NoError(s.b, err)
	live, profile, err := measure.LiveMemory(s.b.Context(), s.Authority.Ops)
	require.NoError(s.b, err)
	if path := s.profilePath(name); path != "" {
		require.NoError(s.b, os.WriteFile(path, profile, 0o644))
	}
	return m.Own, live
}

// waitUntil asks every 100 ms until something is so.
func waitUntil(b *testing.B, what string, so func() bool) {
	require.True(b, poll.Until(waitTimeout, 100*time.Millisecond, so), what)
}
