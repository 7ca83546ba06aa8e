package monitoring_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// programs are built once for the test process.
var programs = sync.OnceValues(func() (string, error) {
	dir := ""
	if os.Getenv(cluster.EnvBin) == "" {
		var err error
		dir, err = os.MkdirTemp("", "forgeyard-bin-")
		if err != nil {
			return "", err
		}
	}
	return cluster.Programs(dir)
})

// stack is an authority with its sidecars.
type stack struct {
	t         *testing.T
	opts      cluster.Options
	authority *cluster.Authority
}

func newStack(t *testing.T) *stack {
	bin, err := programs()
	require.NoError(t, err)
	dir := shortdir.NewForLogs(t)
	return &stack{t: t, opts: cluster.Options{Bin: bin, Dir: dir}}
}

// startReplica starts a replica that runs its checks every second. The first one becomes s.authority.
func (s *stack) startReplica(c cluster.Serving) *cluster.Authority {
	c.Timing = map[string]any{"sweep": "100ms", "max_ttl": "15s"}
	c.Policy = map[string]any{"version": 1, "rules": []any{map[string]any{"match": "acme/runner-fleet:*", "why": "two runners", "requirement": "capacity", "capacity": 2}}}
	a, err := cluster.ServeAuthority(s.t.Context(), s.opts, c)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { a.Kill() })
	if s.authority == nil {
		s.authority = a
	}
	return a
}

func (s *stack) startSidecar(node string, hooks ...cluster.Cleaning) *cluster.Sidecar {
	sidecar, err := cluster.StartSidecar(s.t.Context(), s.opts, s.authority, cluster.SidecarConfig{Node: node, Cleaning: hooks, Session: cluster.Session{
		TTL: 15 * time.Second, Interval: 500 * time.Millisecond, UncertainAfter: 9 * time.Second, KillGrace: time.Second, Margin: time.Second,
	}})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { sidecar.Kill() })
	return sidecar
}

// runForgeyard runs the command, and returns what it printed with its exit code.
func (s *stack) runForgeyard(args ...string) (string, int) {
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.opts.Bin, "forgeyard"), append([]string{"-c", s.authority.OperatorConfig}, args...)...)
	out, err := cmd.CombinedOutput()
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) {
		require.NoError(s.t, err)
	}
	return string(out), cmd.ProcessState.ExitCode()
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
