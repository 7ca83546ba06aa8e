package scenario_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// Each job has several steps under one lease, and the scope is kept between the two machines.
func TestStepsOfTwoJobsHaveAScopeFromPlanToApply(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	lasting := cluster.Session{TTL: time.Minute, Interval: time.Second, UncertainAfter: 40 * time.Second, KillGrace: 3 * time.Second, Margin: 12 * time.Second}
	job := func(node, flags string) string {
		s := b.StartSidecar(cluster.SidecarConfig{Node: node, Session: lasting})
		cmd := exec.CommandContext(timeoutContext(t, 3*time.Minute), "sh", "-ec", `
			forgeyard sidecar status --wait 1m
			eval "$(forgeyard acquire --scope acme/environment:prod --scope acme/migration:shop --lineage pipeline-77 --for 1h --wait 1m `+flags+`)"
			for step in 1 2; do forgeyard run --scope acme/environment:prod -- sh -c 'test $FORGEYARD_EPOCH = '$FORGEYARD_EPOCH; done
			forgeyard release --succeeded`)
		cmd.Env = []string{"PATH=" + b.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_SOCKET=" + s.Socket}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	require.Equal(t, 2, strings.Count(job("node-a", "--keep-for 10m"), "is kept for the next job of pipeline-77"))
	require.Equal(t, 2, strings.Count(job("node-b", "--if-kept"), "is released"))
	require.NotContains(t, b.MustRun("concurrency", "leases"), "acme/")
}
