package supervise_test

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const asVforkParent = "FORGEYARD_TEST_VFORK"

// waitInVfork starts a child that prints a line and never calls exec, so that this process stays in vfork.
func waitInVfork() {
	line := []byte("forked\n")
	if pid, _, errno := syscall.RawSyscall6(syscall.SYS_CLONE, uintptr(syscall.CLONE_VFORK|syscall.SIGCHLD), 0, 0, 0, 0, 0); pid != 0 || errno != 0 {
		fmt.Println("vfork has returned:", errno)
		os.Exit(1)
	}
	_, _, _ = syscall.RawSyscall(syscall.SYS_WRITE, 1, uintptr(unsafe.Pointer(&line[0])), uintptr(len(line)))
	for { // the child has no Go runtime
		_, _, _ = syscall.RawSyscall6(syscall.SYS_PPOLL, 0, 0, 0, 0, 0, 0)
	}
}

func (s *supervised) awaitFrozen() {
	s.t.Helper()
	await(s.t, func() bool {
		s.tell("freeze")
		s.tell("is-frozen")
		return s.hear() == "true"
	})
}

// dash, make and posix_spawn start programs with vfork.
func TestAParentInVforkIsPausedWithItsChild(t *testing.T) {
	exectest.SkipIfShort(t)
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		self, err := os.Executable()
		require.NoError(t, err)
		s := start("env", asVforkParent+"=1", self)
		require.Equal(t, "forked", s.hear())
		s.tell("is-frozen")
		require.Equal(t, "false", s.hear())
		s.awaitFrozen()
		s.tell("kill")
		require.Equal(t, "killed", s.hear())
		require.Empty(t, s.marked())
	})
}

func TestACommandThatKeepsForkingIsPaused(t *testing.T) {
	bothWays(t, func(t *testing.T, start func(...string) *supervised) {
		s := start("sh", "-c", `echo started 1; while :; do (sleep 0 &); sleep 0; done`)
		s.hearPID("started")
		s.awaitFrozen()
		s.tell("kill")
		require.Equal(t, "killed", s.hear())
	})
}
