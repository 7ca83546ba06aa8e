package localapi

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

func TestReadJob_IgnoresAnotherProcessWithThePID(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("sh", "-c", "echo; read line")
	cmd.Env = []string{jobEntry + "ci-7"}
	_, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	_, err = out.Read(make([]byte, 1))
	require.NoError(t, err)
	process, err := observe.Identify(cmd.Process.Pid)
	require.NoError(t, err)

	require.EqualValues(t, "ci-7", Peer{PID: process.PID, StartTime: process.StartTime}.readJob())
	require.Empty(t, Peer{PID: process.PID, StartTime: process.StartTime - 1}.readJob())
	require.Empty(t, Peer{PID: process.PID}.readJob(), "it was not visible when it connected")
}

func TestEffects_DenyPathsToAnotherUser(t *testing.T) {
	t.Parallel()
	ctx := context.WithValue(t.Context(), peerKey{}, Peer{UID: uint32(os.Geteuid() + 1)})
	_, err := (&service{}).Effects(ctx, &pb.EffectsRequest{Unmasked: true})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
}
