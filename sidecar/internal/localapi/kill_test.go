package localapi_test

import (
	"os/exec"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestFC104_NoChildOfAReusedPidIsKilled(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	shell := exec.Command("sh", "-c", "sleep 1000 & wait")
	require.NoError(t, shell.Start())
	caller := node.Binding{PID: shell.Process.Pid}
	require.Eventually(t, func() bool { return len(localapi.Children(caller.PID)) == 1 }, patience, time.Millisecond)
	parent, err := observe.Identify(caller.PID)
	require.NoError(t, err)
	var killed [2]int
	for i, at := range []uint64{parent.StartTime - 1, parent.StartTime} {
		caller.StartTime = at
		killed[i], _ = localapi.KillCommand(caller) // a busy machine may take long to end it
	}
	require.NoError(t, shell.Wait())
	require.Equal(t, [2]int{0, 1}, killed)
}

func TestTheCommandOfAnInvisibleCallerIsReported(t *testing.T) {
	t.Parallel()
	_, err := localapi.KillCommand(node.Binding{Stream: true, Supervised: true})
	require.ErrorContains(t, err, "in a container whose processes the sidecar cannot see")
}

func TestTheCommandOfAnotherUserIsReported(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	exectest.NeedRoot(t, "to act as another user")
	shell := exec.Command("sh", "-c", "sleep 1000 & wait")
	require.NoError(t, shell.Start())
	caller := node.Binding{PID: shell.Process.Pid}
	require.Eventually(t, func() bool { return len(localapi.Children(caller.PID)) == 1 }, patience, time.Millisecond)
	parent, _ := observe.Identify(caller.PID) // it runs
	caller.StartTime = parent.StartTime
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // only this thread changes its user
		defer runtime.UnlockOSThread()
		_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, 65534, 65534, 0)
		_, err := localapi.KillCommand(caller)
		_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, 0, 0, 0)
		result <- err
	}()
	err := <-result
	_, _ = localapi.KillCommand(caller) // root may
	require.NoError(t, shell.Wait())
	require.ErrorIs(t, err, unix.EPERM)
}
