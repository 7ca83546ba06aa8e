package localapi

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestOnlyAnAncestorMayBeWatchedAcrossUsers(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	self, err := observe.Identify(os.Getpid())
	require.NoError(t, err)
	ctx := context.WithValue(t.Context(), peerKey{}, Peer{PID: os.Getpid(), StartTime: self.StartTime, UID: uint32(os.Getuid()) + 1})
	parent, err := findProcessToWatch(ctx, os.Getppid())
	require.NoError(t, err)
	require.Equal(t, os.Getppid(), parent.PID)
	require.Equal(t, observe.Alive, parent.State())

	child := exec.CommandContext(t.Context(), "sleep", "1h")
	require.NoError(t, child.Start())
	t.Cleanup(func() { _ = child.Wait() }) // the end of the test kills it
	_, err = findProcessToWatch(ctx, child.Process.Pid)
	require.ErrorContains(t, err, "must be a process of the same user")
}

func TestNewStreamBinding_NotesARelay(t *testing.T) {
	t.Parallel()
	peer := selfPeer()
	peer.IsRelay = true

	require.Equal(t, node.Binding{Stream: true, Work: "deploy", Relayed: true}, newStreamBinding(peer, node.Binding{Work: "deploy"}))
}

func TestFindJobSteps_HasNoRootBehindARelay(t *testing.T) {
	t.Parallel()
	direct := context.WithValue(t.Context(), peerKey{}, selfPeer())
	relayed := withClientPID(direct, os.Getpid()+1)

	require.Equal(t, os.Getppid(), findJobSteps(direct, "", int32(os.Getppid())).RootPID)
	require.Zero(t, findJobSteps(relayed, "", int32(os.Getppid())).RootPID)
}
