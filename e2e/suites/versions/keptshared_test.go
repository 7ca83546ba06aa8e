package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const keepingPipeline = "pipeline-77"

// The keep lasts from the old release to the old release, and the shared leases beside it outlast the way back.
func TestSharedBesideKeep_LeavesNoQuarantineAfterGoingBack(t *testing.T) {
	t.Parallel()
	for name, openStore := range map[string]func(testing.TB) string{
		"sqlite":   func(testing.TB) string { return "" },
		"postgres": pgtest.Database,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := installRelease(t, previousRelease(t), openStore(t))
			tests := m.upgradeAndTestBesideKeep()
			m.rollBackSidecars()
			m.rollBackAllReplicas()
			for _, test := range tests {
				test.goesOn("")
				test.requireExit(0)
			}

			old := m.userWith(m.old)
			old.startJob(m.nodes[0], prod, "true", "--wait", "1s").requireExit(exitBusy)
			old.startJob(m.nodes[1], prod, "true", "--wait", "1m", "--lineage", keepingPipeline, "--if-kept").requireExit(0)
			old.startJob(m.nodes[0], prod, "true", "--wait", "1m").requireExit(0)
			require.NotContains(t, old.mustRun("audit", prod), "scope-quarantined")
		})
	}
}

// upgradeAndTestBesideKeep keeps prod with the old programs, upgrades all of them, and returns two running tests.
func (m *machine) upgradeAndTestBesideKeep() (tests []*job) {
	m.t.Helper()
	m.userWith(m.old).startJob(m.nodes[0], prod, "true", "--wait", "1m", "--lineage", keepingPipeline, "--keep-for", "1h").requireExit(0)
	m.upgradeReplicasOneByOne()
	m.upgradeSidecars()
	for _, node := range m.nodes {
		lineage := keepingPipeline + "/" + node.Node
		test := m.userWith(m.new).startJob(node, prod, "echo began; read _", "--shared", "--if-kept", "--lineage", lineage, "--wait", "1m")
		test.waitForLine("began")
		tests = append(tests, test)
	}
	require.Contains(m.t, m.userWith(m.new).mustRun("leases"), "shared")
	return tests
}

func (m *machine) rollBackSidecars() {
	m.t.Helper()
	m.installProgram("forgeyard-sidecar", m.old)
	for _, node := range m.nodes {
		require.NoError(m.t, stopWhole(node))
		require.NoError(m.t, node.Restart(m.t.Context()))
	}
}
