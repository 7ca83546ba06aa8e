package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestTooOld_ClientsRefuseTheSidecar(t *testing.T) {
	t.Parallel()
	withEachTooOldRelease(t, func(t *testing.T, from release) {
		operator, node := startOldNode(t, from)
		said := operator.startJob(node, prod, "true").requireExit(exitRefused)
		require.Contains(t, said, "upgrade the sidecar")

		out, err := pythonCommand(t, node, prod, "pass").CombinedOutput()
		require.Error(t, err)
		require.Regexp(t, `RefusedError: .*upgrade the sidecar`, string(out))
		require.NotContains(t, string(out), "Exception in thread")
	})
}

func TestTooOld_ASidecarRefusesTheAuthorityUntilItIsUpgraded(t *testing.T) {
	t.Parallel()
	withEachTooOldRelease(t, func(t *testing.T, from release) {
		m := installedWithSession(t, from, "", cluster.LongSession())
		node, job := m.nodes[0], m.userWith(m.new)
		require.NoError(t, node.Stop())
		m.installProgram("forgeyard-sidecar", m.new)
		require.NoError(t, node.Restart(t.Context()))

		code, said := job.startJob(node, prod, "true").wait()
		require.NotZero(t, code, said)
		require.Contains(t, said, "upgrade the authority")

		m.upgradeAllReplicas()
		job.startJob(node, prod, "true", "--wait", "2m").requireExit(0)
	})
}
