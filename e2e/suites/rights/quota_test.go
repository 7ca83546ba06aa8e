package rights_test

import (
	"bufio"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// runUnderScope runs a command under a scope.
func (s *stack) runUnderScope(n node, scope, wait string) (int, string) {
	return fixture.Run(s.Command("run", "--socket", n.socket, "--scope", scope, "--wait", wait, "--", "true"))
}

func TestANodeAcquiresOnlyWithinItsGrantsAndKeepsWhatItHolds(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	limited, free := s.startNode("preview-1"), s.startNode("deployer")
	held := limited.acquireScope("acme/environment:prod")
	s.reloadSection("nodes", []any{map[string]any{"match": "preview-*", "acquire": []string{"acme/environment:Preview-*", "umbrella/*"}}})
	limited.releaseHold(held)

	code, out := s.runUnderScope(limited, "acme/environment:prod", "1m")
	require.Equal(t, 117, code, out)
	require.Contains(t, out, "node preview-1 lacks the role concurrency.acquire on acme/environment:prod; it has the role on acme/environment:preview-*")
	require.Contains(t, s.readMetrics(), "forgeyard_node_requests_denied_total 1\n")
	code, out = s.runUnderScope(limited, "umbrella/environment:prod", "1m")
	require.Equal(t, 117, code, "a grant adds no tenant: %s", out)
	limited.acquireScope("acme/environment:preview-7")
	free.acquireScope("acme/environment:prod")
}

func TestTheGoClientAndARunAreToldTheTimeToRetry(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	n := s.startNode("node-a")
	s.reloadSection("quotas", map[string]any{"nodes": []any{map[string]any{"match": "node-*", "rate": 0.001}}})
	n.acquireScope("acme/custom:a")

	code, out := s.runUnderScope(n, "acme/custom:b", "5m")
	require.Equal(t, 113, code, out)
	require.Contains(t, out, "rate-limited: node node-a may send 0.001 requests a second, and 1 at once (rate); retry in 1")
	c, err := client.Dial(n.socket)
	require.NoError(t, err)
	defer c.Close()
	b, err := scope.Parse("acme/custom:b")
	require.NoError(t, err)
	_, err = c.Acquire(t.Context(), b, client.Wait(5*time.Minute))
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Greater(t, refused.RetryAfter, 5*time.Minute)
}

func TestATenantsQuotaCountsTheLeasesOfAnotherReplica(t *testing.T) {
	t.Parallel()
	serving := cluster.Serving{PostgresURL: pgtest.Database(t)}
	first := startStack(t, serving)
	second := first.startReplica(serving)
	a, b := first.startNode("node-a"), second.startNode("node-b")
	held := a.acquireScope("acme/custom:a")
	second.reloadSection("quotas", map[string]any{"tenants": []any{map[string]any{"match": "acme", "max_leases": 1}}})

	second.waitUntil(func() bool { // a sidecar that has just started may not be connected yet
		code, out := second.runUnderScope(b, "acme/custom:b", "0s")
		require.NotZero(t, code, out)
		return code == 113 && strings.Contains(out, "tenant acme holds or waits for 1 leases, and its quota is 1 (max_leases)")
	})
	require.Contains(t, second.readMetrics(), `forgeyard_quota_refusals_total{limit="max_leases",of="tenant"} `)

	run := second.Command("run", "--socket", b.socket, "--scope", "acme/custom:b", "--wait", "5m", "--", "true")
	stderr, err := run.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, run.Start())
	for lines := bufio.NewScanner(stderr); !strings.Contains(lines.Text(), "its quota is 1"); {
		require.True(t, lines.Scan(), "the run has not said what it waits for")
	}
	a.releaseHold(held)
	require.NoError(t, run.Wait())
}
