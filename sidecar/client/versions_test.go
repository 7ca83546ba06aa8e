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
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// firstRelease is a sidecar of the first release: it has no HoldService.
type firstRelease struct {
	pb.UnimplementedLocalServiceServer
}

// Hold implements pb.LocalServiceServer.
func (firstRelease) Hold(_ *pb.HoldRequest, stream grpc.ServerStreamingServer[pb.HoldEvent]) error {
	err := stream.Send(&pb.HoldEvent{
		HoldKey: "00000000000000000000000000000001", Lease: "L", Epoch: 7, State: string(ownership.Owned),
		DeadlineIn: durationpb.New(time.Hour), KillIn: durationpb.New(time.Hour),
	})
	if err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}

func TestASidecarThatCannotRecordWorkSaysSoAndGrantsAllTheSame(t *testing.T) {
	t.Parallel()
	h := grantedBy(t, firstRelease{})
	var refused *client.RefusedError
	require.ErrorAs(t, h.Work(within(t), "migrate"), &refused)
	require.Equal(t, string(ownership.UpgradeNeeded), refused.Reason)
	require.Contains(t, refused.Detail, "upgrade the sidecar")
	require.NoError(t, h.Context().Err())
}

// Status implements pb.LocalServiceServer. The first release announces no abilities.
func (firstRelease) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{}, nil
}

func TestASidecarThatWouldIgnoreAKeepIsNotAsked(t *testing.T) {
	t.Parallel()
	c := clientOf(t, firstRelease{})
	for _, keep := range []client.Option{client.KeepFor(time.Hour), client.IfKept()} {
		_, err := c.Acquire(within(t), prod(t), client.Lineage("pipeline-77"), keep)
		var refused *client.RefusedError
		require.ErrorAs(t, err, &refused)
		require.Equal(t, string(ownership.UpgradeNeeded), refused.Reason)
	}
	_, err := c.GiveBack(within(t), prod(t), "pipeline-77")
	require.ErrorContains(t, err, "upgrade the sidecar")
}

// A sidecar that dropped a part of a request would grant it on other terms.
func TestASidecarRefusesWhatANewerClientAsksFor(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	api := dial(t, s).API()
	st, err := api.Status(within(t), &pb.StatusRequest{})
	require.NoError(t, err)
	require.Equal(t, ability.List(), st.GetAbilities())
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
