package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// firstRelease is a sidecar of the first release. It announces no abilities.
type firstRelease struct {
	pb.UnimplementedLocalServiceServer
}

// Status implements pb.LocalServiceServer.
func (firstRelease) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Software: "forgeyard-sidecar/0.1"}, nil
}

// Hold implements pb.LocalServiceServer. It grants whatever is asked for.
func (firstRelease) Hold(_ *pb.HoldRequest, stream grpc.ServerStreamingServer[pb.HoldEvent]) error {
	err := stream.Send(&pb.HoldEvent{
		HoldKey:    "00000000000000000000000000000001",
		Lease:      "L",
		Epoch:      7,
		State:      string(ownership.Owned),
		DeadlineIn: durationpb.New(time.Hour),
		KillIn:     durationpb.New(time.Hour),
	})
	if err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}

func requireUpgradeNeeded(t *testing.T, err error) {
	t.Helper()
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, string(ownership.UpgradeNeeded), refused.Reason)
	require.Contains(t, refused.Detail, "upgrade the sidecar")
}

func TestAcquire_RefusesASidecarThatIgnoresUnknownFields(t *testing.T) {
	t.Parallel()
	_, err := clientOf(t, firstRelease{}).Acquire(within(t), prod(t))
	requireUpgradeNeeded(t, err)
}

func TestGiveBack_AsksForAnUpgradeIfTheSidecarLacksTheCall(t *testing.T) {
	t.Parallel()
	_, err := clientOf(t, firstRelease{}).GiveBack(within(t), prod(t), "pipeline-77")
	requireUpgradeNeeded(t, err)
}

// A sidecar that dropped a part of a request would grant it on other terms.
func TestASidecarRefusesWhatANewerClientAsksFor(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	api := dial(t, s).API()
	st, err := api.Status(within(t), &pb.StatusRequest{})
	require.NoError(t, err)
	require.Equal(t, compat.List(), st.GetAbilities())
	newer := func() *pb.HoldRequest {
		r := &pb.HoldRequest{Scope: prod(t).String()}
		r.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 77, protowire.VarintType), 1))
		return r
	}
	const want = "this sidecar is too old: it does not know field 77 of HoldRequest; upgrade the sidecar"
	_, err = api.Acquire(within(t), newer())
	require.ErrorContains(t, err, want)
	stream, err := api.Hold(within(t), newer())
	require.NoError(t, err)
	_, err = stream.Recv()
	require.ErrorContains(t, err, want)
}
