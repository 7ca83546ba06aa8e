package localapi_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// searchAsNobody searches without the right to signal or inspect the processes of root.
func searchAsNobody(s node.Search) []node.Survivor {
	result := make(chan []node.Survivor)
	go func() {
		runtime.LockOSThread() // only this thread changes its user
		defer runtime.UnlockOSThread()
		_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, 65534, 65534, 0)
		found := localapi.SearchProcesses(s)
		_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, 0, 0, 0)
		result <- found
	}()
	return <-result
}

func TestI5_SearchProcesses_FindsWhatCannotBeKilled(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	variable := fmt.Sprint("SEARCH_TEST=", os.Getpid())
	shell := exec.Command("sh", "-c", `sh -c 'echo $$; read never <&3'; true`)
	input, keepOpen, err := os.Pipe()
	require.NoError(t, err)
	defer input.Close()
	defer keepOpen.Close()
	shell.Env, shell.ExtraFiles = append(os.Environ(), variable), []*os.File{input}
	out, err := shell.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, shell.Start())
	var pid int
	_, err = fmt.Fscan(bufio.NewReader(out), &pid)
	require.NoError(t, err)
	parent, _ := observe.Identify(shell.Process.Pid) // both run
	child, _ := observe.Identify(pid)
	search := node.Search{Trees: []node.ProcessTree{{Supervisor: node.Binding{PID: parent.PID, StartTime: parent.StartTime}, Variable: variable}}}
	want := []node.Survivor{{PID: child.PID, StartTime: child.StartTime, Name: "sh"}}
	require.Equal(t, want, localapi.SearchProcesses(search), "below its supervisor")

	require.NoError(t, shell.Process.Kill())
	require.Error(t, shell.Wait())
	if os.Getuid() == 0 {
		require.Equal(t, want, searchAsNobody(node.Search{Trees: search.Trees, Known: want}), "from the last search")
		require.Equal(t, observe.Alive, child.State())
	}
	require.Equal(t, want, localapi.SearchProcesses(search), "by its environment")
	require.NoError(t, child.AwaitExit(t.Context()), "an orphan is killed")
	search.Known = want
	require.Empty(t, localapi.SearchProcesses(search))
}

// The kernel gives the children of a killed process to another parent before that process is gone.
func TestI5_SearchProcesses_FindsTheOrphansOfAnExitingSupervisor(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	start := func(cmd *exec.Cmd, variable string) observe.Process {
		cmd.Env = append(os.Environ(), variable)
		require.NoError(t, cmd.Start())
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
		p, err := observe.Identify(cmd.Process.Pid)
		require.NoError(t, err)
		return p
	}
	variable := fmt.Sprint("EXITING_TEST=", os.Getpid())
	supervisor := start(exec.Command(os.Args[0]), asExitingProcess+"=1")
	orphan := start(exec.Command("sleep", "1000"), variable)
	isReady := func() bool {
		stat, _ := observe.ReadStat(supervisor.PID)
		return stat.IsDead() && slices.Contains(observe.Environment(orphan.PID), variable)
	}
	require.Eventually(t, isReady, patience, 10*time.Millisecond)
	require.Equal(t, observe.Alive, supervisor.State())

	tree := node.ProcessTree{Supervisor: node.Binding{PID: supervisor.PID, StartTime: supervisor.StartTime}, Variable: variable}
	found := localapi.SearchProcesses(node.Search{Trees: []node.ProcessTree{tree}})

	require.Len(t, found, 1)
	require.Equal(t, orphan.PID, found[0].PID)
}
