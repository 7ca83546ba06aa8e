package localapi

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAnAncestorMayBeWatchedAcrossUsers(t *testing.T) {
	t.Parallel()
	started, err := StartTime(os.Getpid())
	require.NoError(t, err)
	ctx := context.WithValue(t.Context(), peerKey{}, Peer{PID: os.Getpid(), StartTime: started, UID: uint32(os.Getuid()) + 1})
	parent, err := findProcessToWatch(ctx, os.Getppid())
	require.NoError(t, err)
	require.Equal(t, os.Getppid(), parent.PID)
	require.True(t, Alive(parent.PID, parent.StartTime))

	child := exec.CommandContext(t.Context(), "sleep", "1h")
	require.NoError(t, child.Start())
	t.Cleanup(func() { _ = child.Wait() }) // the end of the test kills it
	_, err = findProcessToWatch(ctx, child.Process.Pid)
	require.ErrorContains(t, err, "must be a process of the same user")
}
