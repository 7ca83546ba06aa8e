package observe_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/seccomptest"
)

// startChild starts a process that lives until the end of the test, and waits until it runs.
func startChild(t *testing.T, env ...string) (*exec.Cmd, observe.Process) {
	t.Helper()
	exectest.SkipIfShort(t)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "echo; read never")
	cmd.Env = env
	_, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	p, err := observe.Identify(cmd.Process.Pid)
	require.NoError(t, err)
	return cmd, p
}

// runOnOwnThread runs f on a thread that ends with it, so that f may change the thread for good.
func runOnOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() { // the first thread cannot end, and /proc/self shows it
			defer runtime.UnlockOSThread()
			done <- runOnOwnThread(f)
			return
		}
		done <- f()
	}()
	return <-done
}

func TestState_NeedsProofOfTheEnd(t *testing.T) {
	t.Parallel()
	cmd, p := startChild(t)
	require.Equal(t, observe.Alive, p.State())
	require.Equal(t, observe.Gone, observe.Process{PID: p.PID, StartTime: p.StartTime - 1}.State(), "its pid is reused")
	require.Equal(t, observe.Unknown, observe.Process{PID: p.PID}.State(), "its start time is not known")
	require.Equal(t, observe.Unknown, observe.Process{}.State(), "it is in another PID namespace")

	require.NoError(t, p.Kill())
	require.NoError(t, p.AwaitExit(t.Context()))
	require.Equal(t, observe.Gone, p.State(), "a zombie")
	require.Error(t, cmd.Wait())
	require.Equal(t, observe.Gone, p.State())
}

func TestFC104_Kill_SparesAReusedPid(t *testing.T) {
	t.Parallel()
	_, p := startChild(t)
	require.ErrorIs(t, observe.Process{PID: p.PID, StartTime: p.StartTime - 1}.Kill(), os.ErrProcessDone)
	require.ErrorIs(t, observe.Process{PID: p.PID}.Kill(), observe.ErrUnknown)
}

func TestWithoutPidfd_AProcessIsAwaitedAndKilled(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, errno := range []unix.Errno{unix.ENOSYS, unix.EPERM} {
		_, p := startChild(t)
		var state observe.State
		var openErr, earlyErr, killErr error
		require.NoError(t, runOnOwnThread(func() error {
			if err := seccomptest.Deny(seccomptest.Call{Number: unix.SYS_PIDFD_OPEN}, errno); err != nil {
				return err
			}
			_, openErr = unix.PidfdOpen(p.PID, 0)
			state, earlyErr = p.State(), p.AwaitExit(ended)
			killErr = p.Kill()
			return p.AwaitExit(t.Context())
		}))
		require.ErrorIs(t, openErr, errno)
		require.Equal(t, observe.Alive, state)
		require.ErrorIs(t, earlyErr, context.Canceled, "a process that lives has not exited")
		require.NoError(t, killErr)
		require.Equal(t, observe.Gone, p.State())
	}
}

// hideProcess covers the directory of a process in a mount namespace of this thread.
func hideProcess(pid int) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	return unix.Mount("none", fmt.Sprint("/proc/", pid), "tmpfs", 0, "")
}

func TestState_IsUnknownForAHiddenProcess(t *testing.T) {
	exectest.NeedRoot(t, "for a mount namespace") // not parallel: the end of another test's child can hide one from the list
	_, p := startChild(t)
	self, err := observe.Identify(os.Getpid())
	require.NoError(t, err)
	var state observe.State
	var children []observe.Process
	var descendants []int
	var paused bool
	require.NoError(t, runOnOwnThread(func() (err error) {
		if err := hideProcess(p.PID); err != nil {
			return err
		}
		state, paused = p.State(), observe.AllThreads(p.PID, observe.Stat.IsPaused)
		descendants = observe.ListDescendants(self.PID, nil)
		children, err = self.Children()
		return err
	}))
	require.Equal(t, observe.Unknown, state)
	require.False(t, paused)
	require.Contains(t, descendants, p.PID)
	require.Contains(t, children, observe.Process{PID: p.PID})
}

func TestFindByVariable_MatchesAWholeEntry(t *testing.T) {
	t.Parallel()
	entry := fmt.Sprint("OBSERVE_TEST=", os.Getpid())
	_, marked := startChild(t, entry)
	startChild(t, entry+"0")
	found, err := observe.FindByVariable(entry, marked.StartTime)
	require.NoError(t, err)
	require.Equal(t, []observe.Process{marked}, found)

	found, err = observe.FindByVariable(entry, marked.StartTime+1)
	require.NoError(t, err)
	require.Empty(t, found)
}
