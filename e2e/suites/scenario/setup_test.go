package scenario_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/pgtest"
)

// The end of any httptest server closes the idle connections of the default client, also
// in the moment of an answer to somebody else's: here it cannot.
func init() { http.DefaultTransport = struct{ http.RoundTripper }{http.DefaultTransport} }

// programs are built once for the test process.
var programs = sync.OnceValues(func() (string, error) {
	dir := ""
	if os.Getenv(cluster.EnvBin) == "" {
		var err error
		dir, err = os.MkdirTemp("", "forgeyard-bin-")
		if err != nil {
			return "", err
		}
		if err := os.Chmod(dir, 0o755); err != nil { // some scenarios run as another user
			return "", err
		}
	}
	return cluster.Programs(dir)
})

// noInspectionPolicy is the policy of the scenarios: what an interrupted holder left behind
// needs no inspection, so that the next one need not wait for a person.
func noInspectionPolicy() map[string]any {
	return map[string]any{"version": 1, "rules": []any{map[string]any{"match": "acme/*", "why": "scenarios", "on_unclean_end": "free"}}}
}

// shortSession is a session whose end a test can wait for. It outlives what a busy
// machine keeps a process waiting; who has to own for longer than a moment is
// patient.
func shortSession() cluster.Session {
	return cluster.Session{
		TTL: 4 * time.Second, Interval: 300 * time.Millisecond, UncertainAfter: 2 * time.Second,
		KillGrace: 300 * time.Millisecond, Margin: 800 * time.Millisecond,
	}
}

type bench struct {
	t         *testing.T
	opts      cluster.Options
	authority *cluster.Authority
}

// startBench serves an authority on the store named sqlite or postgres.
func startBench(t *testing.T, store string) *bench {
	t.Helper()
	return startWith(t, store, noInspectionPolicy())
}

func startWith(t *testing.T, store string, policy map[string]any) *bench {
	t.Helper()
	url := ""
	if store == "postgres" {
		url = pgtest.Database(t)
	}
	return startBenchWith(t, cluster.Serving{Policy: policy, PostgresURL: url})
}

// serveOn serves an authority on a Postgres database, or, without one, on the
// embedded store.
func serveOn(t *testing.T, postgresURL string) *bench {
	t.Helper()
	return startBenchWith(t, cluster.Serving{Policy: noInspectionPolicy(), PostgresURL: postgresURL})
}

func startBenchWith(t *testing.T, serving cluster.Serving) *bench {
	t.Helper()
	bin, err := programs()
	require.NoError(t, err)
	dir := shortdir.NewForLogs(t)
	b := &bench{t: t, opts: cluster.Options{Bin: bin, Dir: dir}}
	b.authority, err = cluster.ServeAuthority(t.Context(), b.opts, serving)
	require.NoError(t, err)
	t.Cleanup(func() { b.authority.Stop() })
	return b
}

func (b *bench) startSidecar(c cluster.SidecarConfig) *cluster.Sidecar {
	b.t.Helper()
	s, err := cluster.StartSidecar(b.t.Context(), b.opts, b.authority, c)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { s.Kill() })
	return s
}

// timeoutContext bounds a wait.
func timeoutContext(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeoutCause(t.Context(), d, fmt.Errorf("not within %s", d))
	t.Cleanup(cancel)
	return ctx
}
