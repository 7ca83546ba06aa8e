package client_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func requireUpgradeNeeded(t *testing.T, err error) {
	t.Helper()
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, string(ownership.UpgradeNeeded), refused.Reason)
	require.Contains(t, refused.Detail, "upgrade the sidecar")
}

func TestGiveBack_AsksForAnUpgradeIfTheSidecarLacksTheCall(t *testing.T) {
	t.Parallel()
	_, err := clientOf(t, pb.UnimplementedLocalServiceServer{}).GiveBack(within(t), prod(t), "pipeline-77")
	requireUpgradeNeeded(t, err)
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
