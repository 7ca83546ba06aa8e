package main

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// failingSidecar fails each call that needs the authority. Without a status, it fails that call too.
type failingSidecar struct {
	pb.UnimplementedLocalServiceServer
	failure error
	status  *pb.StatusResponse
}

func (s failingSidecar) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	if s.status == nil {
		return nil, s.failure
	}
	return s.status, nil
}

func (s failingSidecar) Evidence(context.Context, *pb.EvidenceRequest) (*pb.EvidenceResponse, error) {
	return nil, s.failure
}

func (s failingSidecar) WatchBlocked(*pb.WatchBlockedRequest, grpc.ServerStreamingServer[pb.WatchBlockedResponse]) error {
	return s.failure
}

func (s failingSidecar) Hold(*pb.HoldRequest, grpc.ServerStreamingServer[pb.HoldEvent]) error {
	return s.failure
}

func TestOutage_NamesThePartThatHasFailed(t *testing.T) {
	t.Parallel()
	const blamesAuthority = "the sidecar is running, but its authority does not serve it"
	unavailable := status.Error(codes.Unavailable, "no luck")
	for name, c := range map[string]struct {
		sidecar failingSidecar
		want    string
	}{
		"the authority is down": {
			sidecar: failingSidecar{failure: unavailable, status: &pb.StatusResponse{State: "confirmed"}},
			want:    blamesAuthority,
		},
		"its store is stalled": {
			sidecar: failingSidecar{failure: status.Error(codes.DeadlineExceeded, "no luck"), status: &pb.StatusResponse{Connected: true, State: "uncertain"}},
			want:    blamesAuthority,
		},
		"the outage is over": {
			sidecar: failingSidecar{failure: unavailable, status: &pb.StatusResponse{Connected: true, State: "confirmed"}},
			want:    "the sidecar is running, but the call has failed",
		},
		"the sidecar serves nothing": {
			sidecar: failingSidecar{failure: unavailable},
			want:    "does not respond",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			socket := serveLocal(t, c.sidecar)
			for _, line := range []string{"explain " + prod, "blocked", "evidence " + prod, "run --scope " + prod + " -- true"} {
				code, _, errOut := forgeyard(t, append([]string{"--socket", socket}, strings.Fields(line)...)...)
				require.Equal(t, cli.ExitUnreachable, code, "%s: %s", line, errOut)
				require.Contains(t, errOut, c.want, line)
				require.NotContains(t, errOut, "cannot be reached", line)
			}
		})
	}
}

func TestOutage_AnAuthorityWithoutItsStoreIsNotCalledUnreachable(t *testing.T) {
	t.Parallel()
	file := serveService(t, &siteAuthority{readError: status.Error(codes.Unavailable, "the store is unavailable")})
	code, errOut := operate(t, file, "domains")
	require.Equal(t, cli.ExitUnreachable, code)
	require.Contains(t, errOut, "responds, but cannot serve the call: the store is unavailable. See `forgeyard doctor`")
}
