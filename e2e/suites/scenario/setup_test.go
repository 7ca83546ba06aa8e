package scenario_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// The end of any httptest server closes the idle connections of the default client, also
// in the moment of an answer to somebody else's: here it cannot.
func init() { http.DefaultTransport = struct{ http.RoundTripper }{http.DefaultTransport} }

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
		TTL:            4 * time.Second,
		Interval:       300 * time.Millisecond,
		UncertainAfter: 2 * time.Second,
		KillGrace:      300 * time.Millisecond,
		Margin:         800 * time.Millisecond,
	}
}

type bench struct {
	*fixture.Stack
	t *testing.T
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
	return &bench{Stack: fixture.Start(t, serving), t: t}
}

// timeoutContext bounds a wait.
func timeoutContext(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeoutCause(t.Context(), d, fmt.Errorf("not within %s", d))
	t.Cleanup(cancel)
	return ctx
}
