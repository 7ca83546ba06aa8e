package python_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestHold_ReportsHowItsBlockEnded(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	failing := s.startHolder(node.Socket, arguments{"scope": board})
	failing.waitForLine("held")
	failing.sendCommand("raise")
	failing.finish()
	require.Regexp(t, ` failed +- +0 +0 +-\n`, s.MustRun("leases", "--ended"))

	succeeding := s.startHolder(node.Socket, arguments{"scope": board})
	succeeding.waitForLine("held")
	succeeding.finish()
	require.Regexp(t, ` succeeded +- +0 +0 +-\n`, s.MustRun("leases", "--ended"))
}

func TestHold_ReportsACancelForItsExceptions(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	const program = "import asyncio, forgeyard, sys\nwith forgeyard.hold(sys.argv[1]): raise "
	for scope, exception := range map[string]string{
		"acme/environment:signal": "KeyboardInterrupt",
		"acme/environment:task":   "asyncio.CancelledError",
	} {
		s.startPython(node.Socket, "-c", program+exception, scope).wait()
		ended := s.MustRun("leases", "--ended", "--scope", scope, "-o", "json")
		require.Regexp(t, `"interruption": *"cancelled"`, ended, exception)
	}
}

func TestPytest_CountsAFailedTestForItsDevices(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	out := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_results.py").wait()
	require.Contains(t, out, "4 failed, 1 passed, 1 skipped, 1 xfailed, 1 error")
	for result, names := range map[string][]string{
		"failed":    {"fails", "module", "setup", "own", "unittest"},
		"unknown":   {"passes", "skips", "expected", "refused", "block"},
		"succeeded": {"unrelated"},
	} {
		for _, name := range names {
			require.Regexp(t, " "+result+` +- +0 +0 +-\n`, s.MustRun("leases", "--ended", "--scope", "acme/device:"+name))
		}
	}
	require.NotContains(t, s.MustRun("blocked", "-o", "json"), "acme/device:")
}
