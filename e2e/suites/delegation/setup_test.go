package delegation_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const (
	waitTimeout     = time.Minute
	delegatedPrefix = "acme/custom:object-"
)

// stack is an authority with two nodes.
type stack struct {
	*fixture.Stack
	a, b node
}

type node struct {
	*cluster.Sidecar
	client *client.Client
}

func startStack(t *testing.T, postgresURL string, providers ...cluster.Provider) *stack {
	s := &stack{Stack: fixture.New(t)}
	s.Env = []string{"HOME=" + s.Dir}
	s.StartAuthority(cluster.Serving{
		PostgresURL: postgresURL,
		Timing:      map[string]any{"lock_delay": "3s"},
		Policy:      map[string]any{"version": 1, "rules": []any{map[string]any{"match": delegatedPrefix + "*", "on_unclean_end": "free", "delegate": "1m"}}},
	})
	for name, n := range map[string]*node{"a": &s.a, "b": &s.b} {
		n.Sidecar = s.StartSidecar(cluster.SidecarConfig{Node: name, Session: cluster.LongSession(), Providers: providers})
		var err error
		n.client, err = client.Dial(n.Socket)
		require.NoError(t, err)
		t.Cleanup(func() { _ = n.client.Close() })
	}
	return s
}

// runCommand returns the output of an operator's command, whatever its exit code.
func (s *stack) runCommand(args ...string) string {
	_, out := s.RunAsOperator(args...)
	return out
}

func (s *stack) signIn(t *testing.T) *web.Client {
	roots, err := identity.LoadPool(s.Authority.CA)
	require.NoError(t, err)
	token, err := os.ReadFile(s.Authority.AdminTokenFile)
	require.NoError(t, err)
	visitor := web.New(s.Authority.OperatorAPI, roots)
	t.Cleanup(visitor.HTTP.CloseIdleConnections)
	require.NoError(t, visitor.SignIn(t.Context(), string(token)))
	return visitor
}

func (s *stack) awaitOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	var out string
	poll.Until(waitTimeout, 100*time.Millisecond, func() bool { out = s.runCommand(args...); return strings.Contains(out, want) })
	require.Contains(t, out, want)
}

// delegateScope uses a scope on node a until it is delegated.
func (s *stack) delegateScope(t *testing.T, name string) scope.Scope {
	sc := parseScope(t, name)
	require.True(t, poll.Until(waitTimeout, time.Millisecond, func() bool {
		s.a.useScope(t, sc)
		return strings.Contains(s.runCommand("explain", sc.String()), "is delegated to node a")
	}))
	return sc
}

func parseScope(t *testing.T, name string) scope.Scope {
	sc, err := scope.Parse(delegatedPrefix + name)
	require.NoError(t, err)
	return sc
}

func (n node) acquireScope(t *testing.T, sc scope.Scope, options ...client.Option) *client.Hold {
	t.Helper()
	h, err := n.client.Acquire(t.Context(), sc, options...)
	require.NoError(t, err)
	return h
}

func releaseHold(t *testing.T, h *client.Hold) epoch.Epoch {
	t.Helper()
	_, err := h.Release(t.Context())
	require.NoError(t, err)
	return epoch.Epoch(h.Token())
}

func (n node) useScope(t *testing.T, sc scope.Scope) epoch.Epoch {
	t.Helper()
	return releaseHold(t, n.acquireScope(t, sc, client.Wait(waitTimeout)))
}
