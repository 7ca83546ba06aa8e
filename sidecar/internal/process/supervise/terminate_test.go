package supervise_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// TestFC25_ATermBeforeTheStartEndsTheStart: a signal is no state. What comes while the inner
// supervisor prepares the command must not be forgotten.
func TestFC25_ATermBeforeTheStartEndsTheStart(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	mark := filepath.Join(t.TempDir(), "started")
	cmd := exec.Command(self, "touch", mark)
	cmd.Env = append(os.Environ(), asSupervisor+"="+toldEarly)
	cmd.Stderr = os.Stderr
	require.Error(t, cmd.Run())
	require.Equal(t, 128+int(syscall.SIGTERM), cmd.ProcessState.ExitCode())
	require.NoFileExists(t, mark)
}

// TestFC37_WhatComesAfterTheFirstTermGetsOneToo, and who heard it is not told to hurry.
func TestFC37_WhatComesAfterTheFirstTermGetsOneToo(t *testing.T) {
	exectest.SkipIfShort(t)
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		gate := filepath.Join(t.TempDir(), "gate")
		require.NoError(t, syscall.Mkfifo(gate, 0o600))
		self, err := os.Executable()
		require.NoError(t, err)
		s := start("sh", "-c", "trap '' TERM; "+asStubborn+`=first "$0" & read -r _ <"$1"; `+asStubborn+`=second "$0" & wait`, self, gate)
		s.hearPID("first")
		s.tell("terminate")
		require.ElementsMatch(t, []string{"told", "first heard TERM"}, []string{s.hear(), s.hear()})
		open, err := os.OpenFile(gate, os.O_WRONLY, 0)
		require.NoError(t, err)
		require.NoError(t, open.Close())
		s.hearPID("second")
		s.tell("terminate")
		require.ElementsMatch(t, []string{"told", "second heard TERM"}, []string{s.hear(), s.hear()})
		s.tell("terminate")
		s.tell("kill")
		require.Equal(t, []string{"told", "killed"}, []string{s.hear(), s.hear()}, "nobody was told twice")
	})
}

func TestTerminate_SparesTheCommandsOfATrap(t *testing.T) {
	exectest.SkipIfShort(t)
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		gate := filepath.Join(t.TempDir(), "gate")
		require.NoError(t, syscall.Mkfifo(gate, 0o600))
		const script = `cleanup() { sh -c 'echo cleaning; read -r _ <"$0"; exit 7' "$0"; exit $?; }
			trap cleanup TERM; sh -c 'echo started; exec sleep 1000' & wait`
		s := start("sh", "-c", script, gate)
		require.Equal(t, "started", s.hear())
		s.tell("terminate")
		require.ElementsMatch(t, []string{"told", "cleaning"}, []string{s.hear(), s.hear()})
		s.tell("terminate")
		require.Equal(t, "told", s.hear())
		open, err := os.OpenFile(gate, os.O_RDWR, 0) // it does not block if the reader is dead
		require.NoError(t, err)
		defer open.Close()
		_, err = open.WriteString("\n")
		require.NoError(t, err)
		s.tell("await-exit")
		require.Equal(t, "exited 7", s.hear())
	})
}

func TestTerminate_SparesTheHelperOfATrap(t *testing.T) {
	exectest.SkipIfShort(t)
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		gate := filepath.Join(t.TempDir(), "gate")
		require.NoError(t, syscall.Mkfifo(gate, 0o600))
		const script = `trap 'echo cleaning; sleep 1000' TERM; sh -c 'echo started; exec sleep 1000' & wait`
		s := start("sh", "-c", script, gate)
		require.Equal(t, "started", s.hear())
		s.tell("terminate")
		require.ElementsMatch(t, []string{"told", "cleaning"}, []string{s.hear(), s.hear()})
		s.tell("start-helper")
		require.Equal(t, "helping", s.hear())

		s.tell("terminate")

		require.Equal(t, "told", s.hear())
		open, err := os.OpenFile(gate, os.O_RDWR, 0) // it does not block if the reader is dead
		require.NoError(t, err)
		defer open.Close()
		_, err = open.WriteString("\n")
		require.NoError(t, err)
		require.Equal(t, "helped", s.hear())
	})
}
