package python_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestWait_IsReportedOnce(t *testing.T) {
	t.Parallel()
	const logs = `
import logging, forgeyard
logging.basicConfig(level=logging.INFO, format="%(name)s: %(message)s")
for scope in "acme/custom:free", "acme/device:board-1":
    with forgeyard.hold(scope, wait=600):
        pass
`
	pytest := func(args ...string) []string {
		return append([]string{"-m", "pytest", "-W", "error", "test_waiting.py::test_free_scope"}, args...)
	}
	for name, args := range map[string][]string{
		"fixture":       pytest("test_waiting.py::test_scope"),
		"selector":      pytest("test_waiting.py::test_selector"),
		"list":          pytest("test_waiting.py::test_list"),
		"async fixture": pytest("test_waiting.py::test_async"),
		"xdist":         pytest("test_waiting.py::test_scope", "-n", "1"),
		"logging":       {"-c", logs},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, "free")
			node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
			holder := s.startHolder(node.Socket, arguments{"scope": board, "holder": "run:##[error]a"})
			epoch := holder.waitForLine("held")

			waiter := s.startPython(node.Socket, args...)
			line := waiter.waitForLine("forgeyard:")
			require.Contains(t, line, board+` is held by run:##\x5berror]a on node node-a with epoch `+epoch)
			require.Contains(t, line, "; position 1 in the queue")

			require.Equal(t, "released", holder.finish())
			out := waiter.wait()
			require.NoError(t, waiter.Err(), out)
			require.Equal(t, 1, strings.Count(out, " waits: "), out)
		})
	}
}
