package dashboard_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// Shell commands of a job on a node of startNodeWithRawProvider.
const (
	proxiedWrite = `curl -sS -X PUT -d v2 "$FORGEYARD_URL_PLANS/plans/web"`
	rawWrite     = `curl -sS -X PUT -d v2 "http://$FORGEYARD_ADDR_RAW/plans/raw"`
)

// startNodeWithRawProvider starts a node that also reaches the provider over raw connections, as ssh would.
func (s *stack) startNodeWithRawProvider() *cluster.Sidecar {
	s.t.Helper()
	providers := []cluster.Provider{{Name: "plans", URL: s.target}, {Name: "raw", URL: strings.Replace(s.target, "http", "tcp", 1)}}
	return s.StartSidecar(cluster.SidecarConfig{Node: "node-raw", Session: steadySession(), Providers: providers})
}

// runScript runs a job of ada to its end.
func (s *stack) runScript(on *cluster.Sidecar, holder, scope, script string) error {
	args := append([]string{"run", "--scope", scope, "--holder", holder}, originFlags("48213", "ada")...)
	out, err := s.JobCommand(on, append(args, "--", "sh", "-c", script)...).CombinedOutput()
	s.t.Logf("%s: %s", holder, out)
	return err
}

// sendWrite returns the status of a write through the proxy.
func (s *stack) sendWrite(h *pb.HoldEvent, path string) int {
	s.t.Helper()
	req, err := http.NewRequest(http.MethodPut, h.GetBaseUrls()["plans"]+path, strings.NewReader("v2"))
	require.NoError(s.t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(s.t, err)
	resp.Body.Close()
	return resp.StatusCode
}

func leasePage(id string) string { return "/lease?id=" + id }

func TestLeasePage_ListsTheWritesOfASuccessfulJobWhoseNodeIsGone(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNodeWithRawProvider()
	require.NoError(t, s.runScript(node, "deployment:web-6", prod, proxiedWrite+" && "+rawWrite))
	require.NoError(t, node.Kill())

	v := s.signInAs("developer")
	for _, path := range []string{scopePage(prod), "/leases?state=ended"} {
		list := v.open(path)
		require.Contains(t, list.HTML, `<a href="https://ci.example.com/runs/48213" rel="noreferrer" target="_top">CI job</a> of ada`, path)
		p := v.click(list, "deployment web-6")
		require.Regexp(t, `Started by ada .* Result succeeded .* 2 sent .* connect raw succeeded .* PUT /plans/web plans succeeded ?; status 20`, p.Text())
		require.Contains(t, p.HTML, `href="https://ci.example.com/runs/48213"`)
		require.NotRegexp(t, "missing|At least|blocked", p.Text())
	}
}

func TestLeasePage_FollowsAJobAndSaysWhatItLacks(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node, v := s.startNode("node-a", "", steadySession()), s.signInAs("developer")
	h := s.acquireScopes(node, "deployment:web-6", prod)
	for _, path := range []string{"/leases", "/node?n=node-a", scopePage(prod)} {
		p := v.click(v.waitForText(path, "deployment web-6"), "deployment web-6")
		require.Contains(t, p.Text(), "No write was reported. The job still runs", path)
	}
	const writes = 45
	for i := range writes {
		require.Less(t, s.sendWrite(h, fmt.Sprintf("/plans/<b>%02d", i)), http.StatusMultipleChoices)
	}
	running := v.waitForText(leasePage(h.GetLease()), "1 to 40 of 45")
	require.NotContains(t, running.HTML, "<b>44")
	v.waitForText(leasePage(h.GetLease())+"&after=40", "41 to 45 of 45")

	_, err := node.Local().Release(t.Context(), h.GetHoldKey())
	require.NoError(t, err)
	require.GreaterOrEqual(t, s.sendWrite(h, "/plans/late"), http.StatusBadRequest)
	ended := v.waitForText(leasePage(h.GetLease()), "The sidecar rejected 1 stale write.")
	require.Regexp(t, `45 sent ?, 1 rejected .* PUT /plans/late.* was not sent.* At least \d+ more writes were sent`, ended.Text())
}

func TestLeasePage_MasksASecretInThePathOfARunningJob(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	h := s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	const secret = "aB3dE6gH9jK2mN5pQ8sT1vW4"
	require.Less(t, s.sendWrite(h, "/plans/"+secret), http.StatusMultipleChoices)
	p := s.signInAs("developer").waitForText(leasePage(h.GetLease()), "PUT /plans/...")
	require.NotContains(t, p.HTML, secret)
}

func TestLeasePage_HidesTheLeaseOfAnotherTenant(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	id := s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod).GetLease()
	require.Equal(t, "/sign-in", s.newVisitor().open(leasePage(id)).URL.Path)

	v, unused := s.signInAs("stranger"), ulid.Make().String()
	hidden := v.open(leasePage(id))
	require.Equal(t, http.StatusNotFound, hidden.Status)
	require.Equal(t, v.open(leasePage(unused)).Text(), strings.ReplaceAll(hidden.Text(), id, unused))
}
