package monitoring_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// stack is an authority with its sidecars.
type stack struct {
	*fixture.Stack
	t *testing.T
}

func newStack(t *testing.T) *stack {
	return &stack{Stack: fixture.New(t), t: t}
}

// startReplica starts a replica that runs its checks every second.
func (s *stack) startReplica(c cluster.Serving) *cluster.Authority {
	c.Timing = map[string]any{"sweep": "100ms", "max_ttl": "15s"}
	c.Policy = map[string]any{"version": 1, "rules": []any{map[string]any{"match": "acme/runner-fleet:*", "why": "two runners", "requirement": "capacity", "capacity": 2}}}
	return s.StartAuthority(c)
}

func (s *stack) startSidecar(node string, hooks ...cluster.Cleaning) *cluster.Sidecar {
	return s.StartSidecar(cluster.SidecarConfig{
		Node:     node,
		Cleaning: hooks,
		Session: cluster.Session{
			TTL:            15 * time.Second,
			Interval:       500 * time.Millisecond,
			UncertainAfter: 9 * time.Second,
			KillGrace:      time.Second,
			Margin:         time.Second,
		},
	})
}

// getFromOps asks an ops port.
func getFromOps(t *testing.T, address, path string) (int, string) {
	resp, err := http.Get("http://" + address + path)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(body)
}

// waitUntil polls, because a check can only be asked for. try returns what it saw.
func waitUntil(t *testing.T, what string, try func() (seen string, done bool)) {
	t.Helper()
	waitUpTo(t, 2*time.Minute, what, try)
}

func waitUpTo(t *testing.T, timeout time.Duration, what string, try func() (seen string, done bool)) {
	t.Helper()
	var seen string
	if !poll.Until(timeout, 100*time.Millisecond, func() (done bool) { seen, done = try(); return done }) {
		t.Fatalf("not seen: %s\n%s", what, seen)
	}
}

// skipUnlessRequired skips a test that lacks something, or fails it with CI=true.
func skipUnlessRequired(t *testing.T, format string, args ...any) {
	t.Helper()
	why := fmt.Sprintf(format, args...)
	require.Empty(t, os.Getenv("CI"), "%s, and CI=true makes this test required", why)
	t.Skip(why)
}
