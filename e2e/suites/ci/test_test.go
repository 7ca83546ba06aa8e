package ci_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// fakeGo cannot list packages. It prints nothing for any other command.
const fakeGo = `#!/bin/sh
[ "$1" != list ] || { echo "no such package" >&2; exit 1; }
`

func TestTestScript_FailsIfThePackagesCannotBeListed(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "go")
	exectest.Write(t, program, []byte(fakeGo))
	for _, args := range [][]string{{"./typo"}, {"--short", "./typo"}, {"--system", "./typo"}} {
		cmd := exec.CommandContext(t.Context(), root+"/.ci/test", args...)
		cmd.Env = append(os.Environ(), "GO="+program)
		out, err := cmd.CombinedOutput()
		require.Error(t, err, "%v: %s", args, out)
		require.Contains(t, string(out), "no such package", args)
	}
}
