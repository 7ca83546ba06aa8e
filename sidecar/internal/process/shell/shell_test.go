package shell_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

func TestExitCode_IsThatOfAShell(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]int{"exit 0": 0, "exit 3": 3, "kill -TERM $$": 143, "kill -KILL $$": 137} {
		command := exec.Command("sh", "-c", script)
		_ = command.Run() // the status tells the result
		require.Equal(t, want, shell.ExitCode(command.ProcessState.Sys().(syscall.WaitStatus)), script)
	}
}

func TestAsScript_RunsAFileThatIsNoProgram(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "script")
	require.NoError(t, os.WriteFile(path, []byte(`echo "$0 $2"`), 0o600))

	script := shell.AsScript(path, []string{"first", "the second"})
	out, err := exec.Command(script[0], script[1:]...).Output()
	require.NoError(t, err)
	require.Equal(t, path+" the second\n", string(out))
}
