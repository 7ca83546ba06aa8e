package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/pgtest"
)

// Peer 0.7: it does not know shared leases, and takes each of them for a holder.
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

// Peer 0.7: neither its sidecar nor its authority knows the option.
func TestShared_IsRefusedWithWhatToUpgrade(t *testing.T) {
	t.Parallel()
	old, new := buildVersions(t, previousRelease(t))
	for name, c := range map[string]struct{ authority, sidecar version }{
		"authority": {authority: old, sidecar: new},
		"sidecar":   {authority: new, sidecar: old},
	} {
		t.Run(name, func(t *testing.T) {
			dir := shortdir.NewForLogs(t)
			a := startDev(t, c.authority, dir)
			p := &pair{
				user:  user{t: t, command: new, authority: a},
				url:   "http://127.0.0.1:1", // nothing is sent there
				nodes: c.sidecar.newStack(t, dir, a),
				name:  name,
			}
			node := p.enrollNode("a")

			said := p.startJob(node, prod, "true", "--shared", "--wait", "1m").requireExit(exitRefused)
			require.Contains(t, said, "upgrade the "+name)
			p.startJob(node, prod, "true", "--wait", "1m").requireExit(0)
		})
	}
}
