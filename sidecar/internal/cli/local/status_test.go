//go:build linux

package local

import (
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func TestStatusSaysWhyThereIsNoConnection(t *testing.T) {
	t.Parallel()
	g := &show.Grid{}
	addStatusRows(g, &pb.StatusResponse{Node: "node-a", State: "registering", Detail: "dial authority: connection refused", Warning: "do not pause it"})
	require.Contains(t, g.Lines(), "authority\t-\tnot connected")
	require.Contains(t, g.Lines(), "reason\tdial authority: connection refused")
	require.Contains(t, g.Lines(), "confirmed\tnever")
	require.Contains(t, g.Lines(), "warning\tdo not pause it")
}

// statusOf runs the command against a sidecar that answers with handle.
func statusOf(t *testing.T, handle grpc.StreamHandler) (string, error) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	require.NoError(t, err)
	srv := grpc.NewServer(grpc.UnknownServiceHandler(handle))
	go srv.Serve(l)
	t.Cleanup(srv.Stop)
	var out strings.Builder
	cmd := NewCommand(&cli.App{Out: &out, Socket: socket, Output: cli.TableFormat})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs([]string{"status"})
	err = cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func TestStatusHasATimeLimit(t *testing.T) {
	t.Parallel()
	_, err := statusOf(t, func(_ any, s grpc.ServerStream) error {
		if _, limited := s.Context().Deadline(); !limited {
			return errors.New("the command would wait for ever")
		}
		return status.Error(codes.DeadlineExceeded, "as if the time had passed")
	})
	require.ErrorContains(t, err, "did not respond within 15s")
	require.Equal(t, cli.ExitUnreachable, cli.CodeOf(err))
}

func TestStatusShowsManyHolds(t *testing.T) {
	t.Parallel()
	const holds = 20000
	hold := &pb.HoldEvent{Scope: "acme/environment:" + strings.Repeat("s", scope.MaxName), State: "owned"}
	out, err := statusOf(t, func(_ any, s grpc.ServerStream) error {
		return s.SendMsg(&pb.StatusResponse{Holds: slices.Repeat([]*pb.HoldEvent{hold}, holds)})
	})
	require.NoError(t, err)
	require.Equal(t, holds, strings.Count(out, hold.GetScope()))
}
