package supervise_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// family is a command with a child, a daemon in a session of its own, and an
// orphan. None of them ends at TERM.
func family(t *testing.T) []string {
	exectest.SkipIfShort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	script := "trap '' TERM\n" +
		asStubborn + `=child "$0" &` + "\n" + asStubborn + `=daemon setsid "$0" &` + "\n(" + asStubborn + `=orphan "$0" &)` + "\n" +
		"while :; do sleep 1000; done"
	return []string{"sh", "-c", script, self}
}

// heard reads the first three lines of family, in whatever order.
func heard(s *supervised) {
	s.t.Helper()
	for range 3 {
		line := s.hear()
		var name string
		var pid int
		_, err := fmt.Sscan(line, &name, &pid)
		require.NoError(s.t, err, line)
	}
}

// Field case FC-25: The wrapper killed the shell and its child survived
// (https://github.com/hashicorp/consul/issues/2022). The child started after Ctrl-C
// (https://github.com/hashicorp/consul/issues/800). Waiting ignored signals
// (https://github.com/hashicorp/consul/issues/4439).
// Here: The whole process group is stopped and proved empty. Ctrl-C during a wait ends it at once with exit code 130,
// and the command is never started.
//
// Promise: Nothing that forgeyard run started outlives its lease, even if it forked daemons, or if the sidecar or
// forgeyard run was killed.
// Limit: If forgeyard run and the helper processes that supervise its command are all killed, the sidecar can miss a
// process whose environment it cannot read, or that has cleared it. A process that a daemon starts for the command is
// not covered, as with systemd-run or at.
func TestFC25_WholeFamilyIsStoppedAndProvedGone(t *testing.T) {
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		s := start(family(t)...)
		heard(s)
		s.tell("term")
		for range 3 {
			require.Contains(t, s.hear(), "heard TERM")
		}
		require.NotEmpty(t, s.marked(), "they ignore it, so that there is something to kill")
		s.tell("kill")
		require.Equal(t, "killed", s.hear())
		require.Empty(t, s.marked(), "Kill returned while something was left")
		s.tell("await-done")
		require.Equal(t, "done", s.hear())
	})
}

func TestFC25_StoppedProcessesAreKilledToo(t *testing.T) {
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		s := start(family(t)...)
		heard(s)
		s.tell("stop")
		s.tell("kill")
		require.Equal(t, "killed", s.hear())
		require.Empty(t, s.marked())
	})
}

func TestFC25_ForkingWhileItIsKilledEscapesNothing(t *testing.T) {
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		s := start("sh", "-c", `echo started 1; while :; do (setsid sleep 1000 &) ; done`)
		s.hearPID("started")
		s.tell("kill")
		require.Equal(t, "killed", s.hear())
		require.Empty(t, s.marked())
	})
}

func TestFC104_ExitOfTheCommandIsNotTheEndOfItsFamily(t *testing.T) {
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		s := start("sh", "-c", `setsid sh -c 'echo daemon $$; exec sleep 1000' & exec sleep 0`)
		daemon := s.hearPID("daemon")
		s.tell("await-exit")
		require.Equal(t, "exited 0", s.hear())
		require.Equal(t, []int{daemon}, s.marked(), "what was left behind is still there")
		s.tell("term")
		s.tell("await-done")
		require.Equal(t, "done", s.hear())
		require.Empty(t, s.marked())
	})
}

func TestFC104_TheWatcherStaysWhileTheCommandHasLeftSomething(t *testing.T) {
	t.Parallel()
	exectest.NeedCgroups(t)
	s := start(t, byCgroup, "sh", "-c", `setsid sh -c 'echo daemon $$; exec sleep 1000' & exec sleep 0`)
	daemon := s.hearPID("daemon")
	s.tell("await-exit")
	require.Equal(t, "exited 0", s.hear())
	require.NoError(t, s.cmd.Process.Kill())
	awaitGone(t, daemon)
}

func TestFC25_CommandDiesWithItsSupervisor(t *testing.T) {
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		s := start("sh", "-c", `trap '' TERM INT HUP; echo command $$; while :; do sleep 1000; done`)
		command := s.hearPID("command")
		require.NoError(t, s.cmd.Process.Kill())
		awaitGone(t, command)
	})
}

func TestForwardedSignalReachesTheGroupOnly(t *testing.T) {
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		s := start("sh", "-c", `trap 'echo heard; exit 3' TERM; echo command $$; while :; do sleep 1000 & wait; done`)
		s.hearPID("command")
		s.tell("forward-term")
		require.Equal(t, "heard", s.hear())
		s.tell("await-exit")
		require.Equal(t, "exited 3", s.hear())
	})
}

func TestCodeIsTheCommandsOwn(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		"exit 0": "exited 0", "exit 7": "exited 7", "exit 112": "exited 112",
		"kill -KILL $$": "exited 137", "kill -TERM $$": "exited 143", "kill -SEGV $$": "exited 139",
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			s := start(t, bySubreaper, "sh", "-c", script)
			s.tell("await-exit")
			require.Equal(t, want, s.hear())
		})
	}
}

func TestWhatCannotBeStartedIsNamed(t *testing.T) {
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		s := start("/no/such/program")
		s.cmd.Stderr = nil
		require.Error(t, s.cmd.Wait())
		require.Equal(t, 127, s.cmd.ProcessState.ExitCode())
	})
}
