package dashboard_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestCrashedSidecar_StaysVisibleAfterItsRestart(t *testing.T) {
	t.Parallel()
	const crashed = "The sidecar of node node-a crashed"
	s := startStack(t, cluster.Serving{})
	v := s.signInAsAdmin()
	orderly := s.startNode("node-b", "", steadySession())
	require.NoError(t, orderly.Stop())
	require.NoError(t, orderly.Restart(t.Context()))

	node := s.startNode("node-a", "", steadySession())
	require.NoError(t, s.runScript(node, "run:earlier", prod, "true"))
	held := s.acquireScopes(node, "run:deploy", prod)
	s.sendHangingWrite(held, "/plans/prod")
	require.NoError(t, node.Kill())
	require.NoError(t, node.Restart(t.Context()))

	require.NotContains(t, v.waitForText("/", crashed).Text(), "node-b")
	page := v.waitForText("/node?n=node-a", crashed+", and started again").Text()
	require.Contains(t, page, "run earlier")
	require.NotContains(t, v.open("/node?n=node-b").Text(), "run earlier")
	require.Regexp(t, `(?s)node-a +crashed.*node-b +well.*unclean restarts.*node-a .* crash\n`, s.mustRun("nodes", "--health"))
	v.open("/authority?run=1")
	v.waitForText("/authority", crashed)

	_, err := node.Local().Release(t.Context(), held.GetHoldKey())
	require.NoError(t, err)
	s.waitForOutput("lost its sidecar on node node-a", "explain", prod)
	v.waitForText("/node?n=node-a", "blocked, after an unclean end,")
}
