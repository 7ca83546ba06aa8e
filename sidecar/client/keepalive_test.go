package client_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func awaitState(t *testing.T, stream pb.LocalService_HoldClient, want ownership.State) *pb.HoldEvent {
	t.Helper()
	for {
		e, err := stream.Recv()
		require.NoError(t, err)
		if e.GetState() == string(want) {
			return e
		}
	}
}

func TestKeepAlive_OnlyASilentClientWithoutAnEffectLosesItsHold(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Brief(time.Second, 0)})
	c := dial(t, s)
	holdSilently := func(name string) (pb.LocalService_HoldClient, string) {
		stream, err := c.API().Hold(t.Context(), &pb.HoldRequest{Scope: "acme/environment:" + name, Client: name})
		require.NoError(t, err)
		return stream, awaitState(t, stream, ownership.Owned).GetHoldKey()
	}
	running, err := c.Acquire(within(t), parseScope(t, "acme/environment:running"))
	require.NoError(t, err)
	_, pushingKey := holdSilently("pushing")
	_, err = c.API().BeginEffect(within(t), &pb.BeginEffectRequest{HoldKey: pushingKey, Provider: "git", Operation: "push"})
	require.NoError(t, err)
	_, unsureKey := holdSilently("unsure")
	begun, err := c.API().BeginEffect(within(t), &pb.BeginEffectRequest{HoldKey: unsureKey, Provider: "git", Operation: "push"})
	require.NoError(t, err)
	_, err = c.API().FinishEffect(within(t), &pb.FinishEffectRequest{HoldKey: unsureKey, Effect: begun.GetEffect().GetId(), Outcome: "unknown"})
	require.NoError(t, err)
	frozen, frozenKey := holdSilently("frozen")

	lost := awaitState(t, frozen, ownership.Lost)

	require.Equal(t, string(ownership.CallerGone), lost.GetReason())
	_, err = c.API().BeginEffect(within(t), &pb.BeginEffectRequest{HoldKey: frozenKey, Provider: "git", Operation: "push"})
	require.Error(t, err)
	for _, key := range []string{running.Key(), pushingKey, unsureKey} {
		stream, err := c.API().Watch(within(t), &pb.WatchRequest{HoldKey: key})
		require.NoError(t, err)
		awaitState(t, stream, ownership.Owned)
	}
}
