package localapi_test

import (
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestFC104_NoChildOfAReusedPidIsKilled(t *testing.T) {
	t.Parallel()
	shell := exec.Command("sh", "-c", "sleep 1000 & wait")
	require.NoError(t, shell.Start())
	caller := node.Binding{PID: shell.Process.Pid}
	require.Eventually(t, func() bool { return len(localapi.Children(caller.PID)) == 1 }, patience, time.Millisecond)
	started, err := localapi.StartTime(caller.PID)
	require.NoError(t, err)
	var killed [2]int
	for i, at := range []uint64{started - 1, started} {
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
