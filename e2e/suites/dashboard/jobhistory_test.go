package dashboard_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func TestEndedLease_ShowsItsResultInPagesAndCSV(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	h := s.acquireScopes(node, "deployment:web-6", prod)
	release := &pb.LocalReleaseRequest{HoldKey: h.GetHoldKey(), Result: "broken"}
	c, err := client.Dial(node.Socket)
	require.NoError(t, err)
	defer c.Close()
	_, err = c.API().Release(t.Context(), release)
	require.ErrorContains(t, err, "must be succeeded, failed or empty")
	release.Result = "failed"
	release.ExitCode = 3
	_, err = c.API().Release(t.Context(), release)
	require.NoError(t, err)

	v := s.newVisitor()
	v.press(v.open("/leases"), "Sign in", "token", s.adminToken())
	for _, path := range []string{"/scope?s=" + prod, "/leases?state=ended", "/job?id=" + h.GetLease()} {
		require.Contains(t, v.waitForText(path, "failed (exit 3)").Text(), "0 sent", path)
	}
	exported := v.open("/leases?state=ended&as=csv").HTML
	require.Regexp(t, `,released,failed,3,\d+\.\d{3},0,0,false\n`, exported) // a slow machine makes the job wait
	require.Contains(t, exported, fmt.Sprintf(",node-a,%d,", h.GetEpoch()))
}
