package scenario_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// waitForOutput waits until a command of the authority prints something that matches each pattern.
func (b *bench) waitForOutput(args []string, patterns ...string) {
	b.t.Helper()
	require.EventuallyWithT(b.t, func(t *assert.CollectT) {
		code, out := b.RunAsOperator(append([]string{"concurrency"}, args...)...)
		require.Zero(t, code, out)
		for _, pattern := range patterns {
			require.Regexp(t, pattern, out)
		}
	}, waitTimeout, 100*time.Millisecond)
}

func TestPeopleSeeTheJobOfEachHolderAndWaiter(t *testing.T) {
	onBoth(t, func(q *queue) {
		t, prod := q.t, "acme/environment:prod"
		require.Equal(t, "forgeyard: --link: must not contain a user name or password\n",
			q.startRun(0, "", "--scope", prod, "--link", "https://ci:s3cret@ci.example.com/").requireExit(2))
		heirFile := filepath.Join(t.TempDir(), "heir")
		holder := q.startRun(0, "", "--scope", prod, "--lineage", "release-6", "--hand-on-to", "@"+heirFile, "--link", "https://ci.example.com/6", "--by", "dev-1")
		holder.waitUntilStarted()
		require.Contains(t, q.startRun(1, "", "--scope", prod).requireExit(113), "its node is alive; started by dev-1, https://ci.example.com/6")
		require.Contains(t, q.startRun(1, "", "--scope", prod, "--mode", "reject-new").requireExit(117), "started by dev-1, https://ci.example.com/6")

		heir := q.startRun(1, "", "--scope", prod, "--lineage", "release-6", "--heir", "--wait", "1h", "--holder", "deployment:web-7", "--link", "https://ci.example.com/7", "--by", "dev-2")
		heir.waitUntilQueued()
		require.NoError(t, q.nodes[1].Kill())
		require.NoError(t, q.nodes[1].Restart(t.Context()))
		require.Eventually(t, func() bool {
			status, err := q.clients[1].API().Status(t.Context(), &pb.StatusRequest{})
			return err == nil && len(status.GetHolds()) == 1 && status.GetHolds()[0].GetState() == "waiting"
		}, waitTimeout, 10*time.Millisecond, "the heir is back at the next sidecar")
		q.b.waitForOutput([]string{"waiters", "--wide"}, heir.waitUntilQueued()+` +dev-2 +https://ci.example.com/7 +-\n`)
		q.b.waitForOutput([]string{"explain", prod}, "its job: started by dev-1, https://ci.example.com/6\n", "the job of deployment:web-7: started by dev-2, https://ci.example.com/7\n")

		require.NoError(t, os.WriteFile(heirFile, []byte(heir.waitUntilQueued()), 0o600))
		holder.requireExit(0)
		heir.waitUntilStarted()
		q.b.waitForOutput([]string{"leases", "--wide", "--ended"}, `deployment:web-7 .* live .* dev-2 +https://ci.example.com/7 +-\n`, ` ended .* dev-1 +https://ci.example.com/6 +-\n`)
		heir.requireExit(0)
	})
}

// TestANodeThatStoodStillSaysSo in its log and to the authority.
func TestANodeThatStoodStillSaysSo(t *testing.T) {
	t.Parallel()
	b := startBench(t, "postgres")
	session := longSession()
	session.Interval, session.UncertainAfter = 200*time.Millisecond, 2*time.Second
	place := map[string]any{"place": "eu-west-2c"}
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session, More: place})
	health := []string{"nodes", "--health"}
	b.waitForOutput(health, `node-a +\w+ +eu-west-2c +0 +\S+ ago +\S+s +\S+s +\S+ +right +-\n`)
	q := &queue{t: t, b: b, nodes: [2]*cluster.Sidecar{node}}
	run := q.startRun(0, "", "--scope", "acme/environment:prod", "--wait", "1m")
	run.waitUntilStarted()

	require.NoError(t, node.Pause())
	b.waitForOutput(health, `node-a +uncertain +eu-west-2c +1 `)
	require.NoError(t, node.Resume())
	b.waitForOutput(health, `node-a +(recovered|flapping|slow) `, `(?s)uncertain in the last hour:.*node-a .* stood-still +no\n`)
	require.Contains(t, node.Tail(), `"reason": "stood-still"`)
	run.requireExit(0)
}

func TestANodeConflictTellsTheTwoProcessesApart(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	session := longSession()
	session.Interval = 200 * time.Millisecond
	b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session})
	b.waitForOutput([]string{"nodes", "--health"}, "right +-\n") // it has reported
	b.Dir = filepath.Join(b.Dir, "twin")
	twin := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session}).Local()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		status, err := twin.Status(t.Context())
		require.NoError(c, err)
		require.Regexp(c, `node-conflict: .*with another data directory: its lock file is inode \d+ .* last reported from host \S+ at 127.0.0.1; the refused process connects from 127.0.0.1`, status.GetDetail())
	}, waitTimeout, 10*time.Millisecond)
}
