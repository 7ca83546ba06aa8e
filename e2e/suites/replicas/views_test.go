package replicas_test

import (
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/provider"
)

func TestViews_ShowANodeOfAnotherReplica(t *testing.T) {
	const prod = "acme/environment:prod"
	s := pooledSite(t)
	plans := httptest.NewServer(provider.New())
	t.Cleanup(plans.Close)
	far, err := cluster.StartSidecar(t.Context(), s.opts, s.replicas[0], cluster.SidecarConfig{
		Node: "far", Session: cluster.Session(longSession()), Addresses: []string{s.replicas[1].Nodes},
		Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}},
	})
	require.NoError(t, err)
	t.Cleanup(func() { far.Kill() })
	s.runForgeyard("--socket", far.Socket, "run", "--scope", prod, "--wait", "1m", "--",
		"sh", "-c", `curl -fsS -X PUT -d v1 "$FORGEYARD_URL_PLANS/plans/prod"`)
	s.runForgeyard("--socket", far.Socket, "acquire", "--scope", prod, "--wait", "1m", "--for", "1h")

	require.Regexp(t, prod+` +\d+ +far +plans +PUT`, string(s.runForgeyard("effects", "--node", "far")))
	require.Contains(t, string(s.runForgeyard("explain", prod)), "Its sidecar reports: owned")

	require.NoError(t, far.Pause())
	require.Contains(t, string(s.runForgeyard("effects")), "no response from node far;", "its replica is not at fault")
}
