package dashboard_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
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
	require.Regexp(t, `,released,failed,3,\d+\.\d{3},0,0,false,,,epoch \d+\n`, exported) // a slow machine makes the job wait
	require.Contains(t, exported, fmt.Sprintf(",node-a,%d,", h.GetEpoch()))
}

func TestLease_ShowsOrdinalAndOperationInPagesAndCSV(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	c, err := client.Dial(s.startNode("node-a", "", steadySession()).Socket)
	require.NoError(t, err)
	defer c.Close()
	sc, err := scope.Parse(prod)
	require.NoError(t, err)
	h, err := c.Acquire(t.Context(), sc, client.Wait(time.Minute), client.Ordinal(4141), client.Operation(lease.OpRollback))
	require.NoError(t, err)

	v := s.newVisitor()
	v.press(v.open("/leases"), "Sign in", "token", s.adminToken())
	require.Contains(t, v.waitForText("/leases", "rollback").Text(), "4141")
	require.Contains(t, v.open("/leases?as=csv").HTML, ",false,4141,rollback,epoch ")

	_, err = h.Release(t.Context(), client.Succeeded())
	require.NoError(t, err)
	for _, path := range []string{"/leases?state=ended&since=2h+ago", "/scope?s=" + prod, "/lease?id=" + h.Lease()} {
		require.Contains(t, v.waitForText(path, "rollback").Text(), "4141", path)
	}
	require.Contains(t, v.open("/leases?state=ended&since=2h+ago&as=csv").HTML, ",false,4141,rollback,epoch ")
	require.NotContains(t, v.open("/leases?state=ended&until=2h+ago&as=csv").HTML, "rollback")
	require.Regexp(t, `The last success with an ordinal or an operation was \S+ \(ordinal 4141, operation rollback\)`, s.mustRun("explain", prod))
	require.Regexp(t, ` 4141 +rollback\n`, s.mustRun("leases", "--ended", "--since", "2h ago"))
}
