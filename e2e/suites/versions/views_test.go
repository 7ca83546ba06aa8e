package versions_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/pgtest"
)

// Peer 0.6: it passes no question on.
func TestEffects_NamesAnOldReplicaThatHasTheNode(t *testing.T) {
	t.Parallel()
	m := installRelease(t, previousRelease(t), pgtest.Database(t))
	upgraded, old := m.replicas[0], m.replicas[1]
	m.addNode("far", old.Nodes)
	m.installProgram("forgeyard-authority", m.new)
	require.NoError(t, upgraded.Stop())
	require.NoError(t, upgraded.Restart(t.Context()))
	listEffects := func(at *cluster.Authority) string {
		out, err := exec.CommandContext(t.Context(), filepath.Join(m.new.bin, "forgeyard"), "-c", at.OperatorConfig, "effects", "--node", "far").CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}

	require.Contains(t, listEffects(upgraded), "node far (ask replica "+old.People+", which has not passed the question on: it is older than 0.6")
	require.NotContains(t, listEffects(old), "no response")
	require.NotContains(t, old.Tail(), "notice not understood")
}
