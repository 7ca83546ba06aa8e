package python_test

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

func TestRefusalsAreTypedAndSayWhatToDo(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	socket := s.startSidecar(cluster.SidecarConfig{Node: "node-a"}).Socket
	epoch := s.startHolder(socket, arguments{"scope": board, "holder": "run:night"}).waitForLine("held")
	s.MustRun("drain", "acme/device:board-2", "--cause", "maintenance", "--note", "new cable")
	busy := board + ` is held by run:night on node node-a with epoch ` + epoch + `. Raise wait`
	for want, a := range map[string]arguments{
		`^BusyError refused: ` + busy + `.*\[busy]`:                {"scope": board},
		`^BusyError wait-timeout: ` + busy:                         {"scope": board, "wait": 0.2},
		`^RefusedError refused: .*new cable.*explain.*\[drained]`:  {"scope": "acme/device:board-2"},
		`^RefusedError wait-timeout: .*board-2.*\[drained]`:        {"scope": "acme/device:board-2", "wait": 0.2, "patient": true},
		`^RefusedError refused: scope.*"device:board"`:             {"scope": "device:board"},
		`^RefusedError refused: wait "-1s"`:                        {"scope": board, "wait": -1},
		`^RefusedError refused: priority "64"`:                     {"scope": board, "priority": 64},
		`^RefusedError refused: holder.kind "web"`:                 {"scope": board, "holder": "web"},
		`^UnreachableError .*/none\\x1b\\n.sock.*FORGEYARD_SOCKET`: {"scope": board, "socket_path": "none\x1b\n.sock"},
	} {
		require.Regexp(t, want, s.startHolder(socket, a).finish())
	}
}

// With the policy reconcile, only a clean release lets the next holder in.
func TestAnExceptionReleasesCleanlyAndAForkReleasesNothing(t *testing.T) {
	t.Parallel()
	s := startStack(t, "reconcile")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	holder := s.startHolder(node.Socket, arguments{"scope": board})
	holder.waitForLine("held")
	require.Equal(t, "ok", holder.runCommand("fork"))
	require.Regexp(t, `^Error forked: `, holder.waitForLine("check-in-fork"))
	require.Regexp(t, `^BusyError`, s.startHolder(node.Socket, arguments{"scope": board}).finish())
	holder.sendCommand("raise")
	require.Equal(t, "ValueError : the work has failed", holder.finish())
	require.Equal(t, "released", s.startHolder(node.Socket, arguments{"scope": board}).finish())
}

func TestAHoldEndsWithItsProcess(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	holder := s.startHolder(node.Socket, arguments{"scope": board})
	holder.waitForLine("held")
	require.NoError(t, holder.Kill())
	require.Equal(t, "released", s.startHolder(node.Socket, arguments{"scope": board, "wait": 600}).finish())
}

func TestHold_EndsWithItsProcessAlthoughAForkRuns(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	holder := s.startHolder(node.Socket, arguments{"scope": board})
	holder.sendCommand("sleep-with-pool")
	pid, err := strconv.Atoi(holder.waitForLine("worker"))
	require.NoError(t, err)
	worker, err := os.FindProcess(pid)
	require.NoError(t, err)
	t.Cleanup(func() { _ = worker.Kill() })
	require.Regexp(t, `^BusyError`, s.startHolder(node.Socket, arguments{"scope": board}).finish())

	require.NoError(t, syscall.Kill(holder.PID(), syscall.SIGTERM)) // not to its group
	require.Equal(t, "released", s.startHolder(node.Socket, arguments{"scope": board, "wait": 600}).finish())
	require.NoError(t, worker.Signal(syscall.Signal(0)), "the worker must outlive its parent")
}

func TestAPausedHolderLearnsOfAForceReleaseAtTheEndOfItsBlock(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	holder := s.startHolder(node.Socket, arguments{"scope": board})
	epoch := holder.waitForLine("held")
	require.NoError(t, holder.Pause())
	s.forceRelease(epoch, "went home")
	s.startHolder(node.Socket, arguments{"scope": board, "wait": 600}).waitForLine("held")
	require.NoError(t, holder.input.Close())
	require.NoError(t, holder.Resume())
	require.Regexp(t, `^LostError revoked: `+board+` with epoch `+epoch+` was lost: revoked \(.*went home\)`, holder.finish())
}

func TestAHoldThatAnotherProcessReleasesIsLost(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	holder := s.startHolder(node.Socket, arguments{"scope": board})
	holder.waitForLine("held")
	status, err := node.Local().Status(t.Context())
	require.NoError(t, err)
	_, err = node.Local().Release(t.Context(), status.GetHolds()[0].GetHoldKey())
	require.NoError(t, err)
	require.Regexp(t, `^LostError released: `, holder.runCommand("sleep"))
	require.Regexp(t, `^LostError released: `, holder.finish())
}

func TestASupersededHolderIsToldAndReleasesCleanly(t *testing.T) {
	t.Parallel()
	const preview = "acme/workflow-group:preview"
	s := startStack(t, "free")
	holder := s.startHolder(s.startSidecar(cluster.SidecarConfig{Node: "node-a"}).Socket, arguments{"scope": preview})
	holder.waitForLine("held")
	newer, granted := s.startSidecar(cluster.SidecarConfig{Node: "node-b"}).Local(), make(chan error, 1)
	go func() {
		_, err := newer.Acquire(t.Context(), &pb.HoldRequest{Scope: preview, Mode: "cancel-previous", Wait: wholeTimeout()})
		granted <- err
	}()
	require.Regexp(t, `^SupersededError superseded: `+preview+` is superseded by`, holder.runCommand("sleep"))
	require.Regexp(t, `^SupersededError`, holder.waitForLine("on_stop"))
	require.Equal(t, "released", holder.finish())
	require.NoError(t, <-granted)
}

// The default paths are only computed: the test connects to none of them.
func TestTheClientLooksWhereTheCommandLooks(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "find.py"), []byte(`
import os, sys, forgeyard
assert "pytest" not in sys.modules
os.environ.update(HOME="/home/ann", XDG_RUNTIME_DIR="/run/user/7", XDG_STATE_HOME="relative")
tried = []
os.access = lambda path, mode: tried.append(path)
print("found", forgeyard._find_socket(), *tried)
`), 0o600))
	require.Equal(t, defaultpath.UnitSocket+" "+defaultpath.UnitSocket+" "+defaultpath.StatusSocket+" /run/user/7/forgeyard/sidecar.sock /home/ann/.local/state/forgeyard/sidecar.sock",
		s.startPython("", "find.py").waitForLine("found"))
}
