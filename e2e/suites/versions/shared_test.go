package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func TestShared_KeepsADeploymentWaitingAfterARollback(t *testing.T) {
	t.Parallel()
	for name, openStore := range map[string]func(testing.TB) string{
		"sqlite":   func(testing.TB) string { return "" },
		"postgres": pgtest.Database,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := installRelease(t, previousRelease(t), openStore(t))
			m.upgradeAllReplicas()
			m.upgradeSidecars()
			u := m.userWith(m.new)
			running := t.TempDir() // has a file for each test that runs
			script := "cd " + running + "; touch $$; echo began; read _; rm $$"
			var tests []*job
			for _, node := range m.nodes {
				test := u.startJob(node, prod, script, "--shared", "--wait", "1m")
				test.waitForLine("began")
				tests = append(tests, test)
			}

			m.rollBackAllReplicas()
			deployment := u.startJob(m.nodes[0], prod, "echo beside: $(ls "+running+")", "--wait", "5m")
			for _, test := range tests {
				u.waitForWaiters(prod, 1)
				test.goesOn("")
				test.requireExit(0)
			}
			require.Empty(t, deployment.waitForLine("beside:"), "tests ran beside the deployment")
			deployment.requireExit(0)
		})
	}
}

func (m *machine) upgradeSidecars() {
	m.t.Helper()
	m.installProgram("forgeyard-sidecar", m.new)
	for _, node := range m.nodes {
		require.NoError(m.t, stopSidecar(node))
		require.NoError(m.t, node.Restart(m.t.Context()))
	}
}

func (m *machine) rollBackAllReplicas() {
	m.t.Helper()
	m.installProgram("forgeyard-authority", m.old)
	for _, a := range m.Replicas {
		require.NoError(m.t, a.Stop())
		require.NoError(m.t, a.Restart(m.t.Context()))
	}
}
