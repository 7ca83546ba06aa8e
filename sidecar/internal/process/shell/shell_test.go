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
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "-script"), []byte(`echo "$0 $2"`), 0o600))

	script := shell.AsScript("-script", []string{"first", "the second"})
	command := exec.Command(script[0], script[1:]...)
	command.Dir = dir
	out, err := command.Output()
	require.NoError(t, err)
	require.Equal(t, "-script the second\n", string(out))
}

func TestFind_SaysWhyAFileCannotBeStarted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "text"), nil, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "crlf"), []byte("#!/bin/sh\r\n"), 0o700))
	for name, want := range map[string]string{
		"text":    "the file is not executable",
		"crlf":    `the interpreter "/bin/sh\r", which does not exist`,
		"missing": "no such file",
		".":       "is a directory",
	} {
		_, err := shell.Find(filepath.Join(dir, name))
		require.ErrorContains(t, err, want)
	}
}
