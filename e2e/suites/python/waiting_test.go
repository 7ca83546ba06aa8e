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
	const isHeld = ` is held by run:##\x5berror]a on node node-a with epoch `
	for name, tc := range map[string]struct {
		args  []string
		cause string
	}{
		"fixture":       {pytest("test_waiting.py::test_scope"), "it" + isHeld},
		"selector":      {pytest("test_waiting.py::test_selector"), "no device with model=imx8 is free"},
		"list":          {pytest("test_waiting.py::test_list"), board + isHeld},
		"async fixture": {pytest("test_waiting.py::test_async"), "it" + isHeld},
		"xdist":         {pytest("test_waiting.py::test_scope", "-n", "1"), "it" + isHeld},
		"logging":       {[]string{"-c", logs}, "it" + isHeld},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, "free")
			node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
			holder := s.startHolder(node.Socket, arguments{"scope": board, "holder": "run:##[error]a"})
			holder.waitForLine("held")

			waiter := s.startPython(node.Socket, tc.args...)
			line := waiter.waitForLine("forgeyard:")
			require.Contains(t, line, " waits: "+tc.cause)
			require.Contains(t, line, "; position 1 in the queue. See `forgeyard explain ")

			require.Equal(t, "released", holder.finish())
			out := waiter.wait()
			require.NoError(t, waiter.Err(), out)
			require.Equal(t, 1, strings.Count(out, " waits: "), out)
		})
	}
}
