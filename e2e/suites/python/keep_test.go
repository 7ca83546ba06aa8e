package python_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestHold_KeepsAScopeForItsPipeline(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	const program = `
import forgeyard
def attempt(name, error=None, **options):
    try:
        with forgeyard.hold("acme/environment:staging", **options) as held:
            if error:
                raise error
        print(name, "is kept" if held.kept_until else "is released")
    except BaseException as ended:
        print(name, "raised", type(ended).__name__, ended)
mine = dict(lineage="mine", keep_for=3600, keep_despite_failure=True)
attempt("success", lineage="mine", keep_for=3600)
attempt("failure", ValueError("bad build"), if_kept=True, **mine)
attempt("other")
attempt("cancel", KeyboardInterrupt(), if_kept=True, **mine)
attempt("late", lineage="mine", if_kept=True)
attempt("no time", lineage="mine", keep_despite_failure=True)
`
	out := s.startPython(node.Socket, "-c", program).wait()
	for _, want := range []string{
		"success is kept",
		"failure raised ValueError bad build",
		"other raised BusyError acme/environment:staging is kept for the next job of mine until 2",
		"cancel raised KeyboardInterrupt",
		"late raised RefusedError .*not kept for mine",
		"no time raised RefusedError .*needs keep_for",
	} {
		require.Regexp(t, want, out)
	}
}
