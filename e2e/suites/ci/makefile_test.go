package ci_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// The levels with the race detector run the simulator only through PKG=./e2e/sim/....
func TestMakefile_TestTargetsRunTheSimulator(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"test", "test-system"} {
		for _, packages := range []string{"./...", "./e2e/...", "./e2e/sim/..."} {
			cmd := exec.CommandContext(t.Context(), "make", "-C", root, "--dry-run", target, "PKG="+packages, "RACE=")
			cmd.Env = append(os.Environ(), "MAKEFLAGS=")
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Regexp(t, `(?m)\.ci/test .* \./e2e/sim/\.\.\.$`, string(out), "make %s PKG=%s", target, packages)
		}
	}
}
