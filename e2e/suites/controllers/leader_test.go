package controllers_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// buildSmallController returns the executable of the first controller of the guide.
func buildSmallController(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "leader")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "../../../docs/examples/leader").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

// awaitLog waits for the nth match of pattern in the log of p, and returns that match and its groups.
func awaitLog(t *testing.T, p *cluster.Process, pattern string, nth int) []string {
	t.Helper()
	expression := regexp.MustCompile(pattern)
	var matches [][]string
	poll.Until(waitTimeout, pollInterval, func() bool {
		log, err := os.ReadFile(p.Log)
		require.NoError(t, err)
		matches = expression.FindAllStringSubmatch(string(log), nth)
		return len(matches) == nth
	})
	require.Len(t, matches, nth, "%s in:\n%s", pattern, p.Tail())
	return matches[nth-1]
}

func TestSmallController_LeaderAndStandbyTakeTurns(t *testing.T) {
	const shop = "acme/custom:shop"
	program := buildSmallController(t)
	var writtenTokens sync.Map
	plans := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		writtenTokens.Store(r.Header.Get("Fencing-Token"), true)
	}))
	t.Cleanup(plans.Close)
	stack := fixture.Start(t, cluster.Serving{Timing: map[string]any{"lock_delay": "3s"}})
	node := stack.StartSidecar(cluster.SidecarConfig{
		Node:      "node-a",
		Session:   cluster.LongSession(),
		Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}},
	})
	start := func(name string) *cluster.Process {
		p, err := cluster.Start(cluster.Command{Name: name, Path: program, Dir: stack.Dir, Env: []string{"FORGEYARD_SOCKET=" + node.Socket}})
		require.NoError(t, err)
		t.Cleanup(func() { _ = p.Kill() })
		return p
	}
	awaitTerm := func(p *cluster.Process, nth int) (token string) {
		token = awaitLog(t, p, `: leading scope=\S+ token=(\d+)\n`, nth)[1]
		hasWritten := poll.Until(waitTimeout, pollInterval, func() bool {
			_, found := writtenTokens.Load(token)
			return found
		})
		require.True(t, hasWritten, p.Tail())
		return token
	}
	local := node.Local()
	defer local.Close()
	awaitStandby := func() {
		isQueued := poll.Until(waitTimeout, pollInterval, func() bool {
			status, _ := local.Status(t.Context()) // it fails until the sidecar is back
			for _, hold := range status.GetHolds() {
				if hold.GetPosition() == 1 {
					return true
				}
			}
			return false
		})
		require.True(t, isQueued, "no standby waits")
	}

	t.Log("the sidecar is down at the start")
	require.NoError(t, node.Kill())
	first := start("first")
	awaitLog(t, first, `(?m)^.+\n`, 1)
	require.NoError(t, node.Restart(t.Context()))
	token := awaitTerm(first, 1)
	second := start("second")
	awaitStandby()
	require.NotContains(t, second.Tail(), "leading")

	t.Log("the leader loses its lease")
	stack.MustRun("force-release", shop, "--epoch", token, "--reason", "test")
	awaitTerm(second, 1)
	awaitLog(t, first, "lost", 1)
	awaitStandby()

	t.Log("the leader gets SIGTERM")
	require.NoError(t, second.Stop())
	require.NoError(t, second.Err(), second.Tail())
	awaitTerm(first, 2)

	t.Log("the leader is killed")
	third := start("third")
	awaitStandby()
	require.NoError(t, first.Kill())
	awaitTerm(third, 1)

	t.Log("the standby gets SIGTERM")
	fourth := start("fourth")
	awaitStandby()
	require.NoError(t, fourth.Stop())
	require.NoError(t, fourth.Err(), fourth.Tail())
}
