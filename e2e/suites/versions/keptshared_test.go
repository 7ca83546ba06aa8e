package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	keepingPipeline = "pipeline-77"
	exitQuarantined = 118
)

// The steps are those of docs/operate/upgrade.md. The keep itself lasts from the old release to the old release.
func TestSharedBesideKeep_LeavesNoQuarantineIfItEndsBeforeGoingBack(t *testing.T) {
	t.Parallel()
	for name, openStore := range map[string]func(testing.TB) string{
		"sqlite":   func(testing.TB) string { return "" },
		"postgres": pgtest.Database,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := installRelease(t, previousRelease(t), openStore(t))
			for _, test := range m.upgradeAndTestBesideKeep() {
				test.goesOn("")
				test.requireExit(0)
			}
			require.NotContains(t, m.userWith(m.new).mustRun("leases"), "shared")
			m.rollBackSidecars()
			m.rollBackAllReplicas()

			old := m.userWith(m.old)
			old.startJob(m.nodes[0], prod, "true", "--wait", "1s").requireExit(exitBusy)
			old.startJob(m.nodes[1], prod, "true", "--wait", "1m", "--lineage", keepingPipeline, "--if-kept").requireExit(0)
			old.startJob(m.nodes[0], prod, "true", "--wait", "1m").requireExit(0)
			require.NotContains(t, old.mustRun("audit", prod), "scope-quarantined")
		})
	}
}

// This is the control of the test above, and the reason for its steps.
func TestSharedBesideKeep_IsQuarantinedByThePreviousRelease(t *testing.T) {
	t.Parallel()
	m := installRelease(t, previousRelease(t), "")
	m.upgradeAndTestBesideKeep()
	m.rollBackAllReplicas()

	old := m.userWith(m.old)
	old.startJob(m.nodes[0], prod, "true", "--wait", "1m").requireExit(exitQuarantined)
	require.Contains(t, old.mustRun("audit", prod), "scope-quarantined")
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
