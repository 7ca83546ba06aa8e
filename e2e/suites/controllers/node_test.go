package controllers_test

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

func TestNodeLeader_StopsAtItsDeadline(t *testing.T) {
	const stopped = "not leading: the deadline has passed"
	node := fixture.FindProgram(t, "node")
	program, err := filepath.Abs("../../../docs/examples/node/leader.mjs")
	require.NoError(t, err)
	var writtenTokens sync.Map
	plans := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		writtenTokens.Store(r.Header.Get("Fencing-Token"), true)
	}))
	t.Cleanup(plans.Close)
	stack := fixture.Start(t, cluster.Serving{})
	start := func(name string, providers ...cluster.Provider) (*cluster.Process, *cluster.Sidecar) {
		sidecar := stack.StartSidecar(cluster.SidecarConfig{Node: "node-" + name, Session: cluster.InstalledSession(), Providers: providers})
		env := []string{"FORGEYARD_SOCKET=" + sidecar.Socket}
		p, err := cluster.Start(cluster.Command{Name: name, Path: node, Args: []string{program}, Dir: stack.Dir, Env: env})
		require.NoError(t, err)
		t.Cleanup(func() { _ = p.Kill() })
		return p, sidecar
	}
	const pass = `(?m)^pass with token (\d+)$`
	awaitWrite := func(p *cluster.Process, nthPass int) {
		token := awaitLog(t, p, pass, nthPass)[1]
		hasWritten := poll.Until(waitTimeout, pollInterval, func() bool {
			_, found := writtenTokens.Load(token)
			return found
		})
		require.True(t, hasWritten, p.Tail())
	}
	countPasses := func(p *cluster.Process) int { return strings.Count(poll.ReadText(p.Log), "pass with token") }

	// With a connection to a provider, the kill timer would end the frozen sidecar, and that too stops the leader.
	first, firstSidecar := start("first")
	awaitLog(t, first, pass, 1)
	second, _ := start("second", cluster.Provider{Name: "plans", URL: plans.URL})
	awaitLog(t, first, pass, 20) // more than the hard deadline, so renewals and keep-alives have worked
	require.NotContains(t, poll.ReadText(first.Log), "not leading")
	require.Zero(t, countPasses(second))

	t.Log("the sidecar of the leader is frozen")
	require.NoError(t, firstSidecar.Pause())
	awaitWrite(second, 1)
	require.Contains(t, poll.ReadText(first.Log), stopped, "both replicas work")
	passesOfFirst := countPasses(first)
	require.NoError(t, firstSidecar.Resume())

	t.Log("the leader is frozen")
	require.NoError(t, second.Pause())
	awaitLog(t, first, pass, passesOfFirst+1)
	passesOfSecond := countPasses(second)
	require.NoError(t, second.Resume())
	awaitLog(t, second, stopped, 1)
	require.Equal(t, passesOfSecond, countPasses(second), "it has begun a pass after its deadline")

	t.Log("the leader gets SIGTERM")
	require.NoError(t, first.Stop())
	require.NoError(t, first.Err(), first.Tail())
	awaitWrite(second, passesOfSecond+1)
}
