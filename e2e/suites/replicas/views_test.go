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
	far := s.StartSidecar(cluster.SidecarConfig{
		Node:      "far",
		Session:   cluster.Session(longSession()),
		Addresses: []string{s.Replicas[1].Nodes},
		Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}},
	})
	s.MustRun("--socket", far.Socket, "run", "--scope", prod, "--wait", "1m", "--",
		"sh", "-c", `curl -fsS -X PUT -d v1 "$FORGEYARD_URL_PLANS/plans/prod"`)
	s.MustRun("--socket", far.Socket, "acquire", "--scope", prod, "--wait", "1m", "--for", "1h")

	require.Regexp(t, prod+` +\d+ +far +plans +PUT`, s.MustRun("effects", "--node", "far"))
	require.Contains(t, s.MustRun("explain", prod), "Its sidecar reports: owned")

	require.NoError(t, far.Pause())
	require.Contains(t, s.MustRun("effects"), "no response from node far;", "its replica is not at fault")
}
