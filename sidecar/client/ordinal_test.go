package client_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// lostAtRelease is a sidecar whose hold is lost when it is released.
type lostAtRelease struct{ lateSidecar }

// Release implements pb.LocalServiceServer.
func (lostAtRelease) Release(context.Context, *pb.LocalReleaseRequest) (*pb.HoldEvent, error) {
	return &pb.HoldEvent{State: string(ownership.Lost), Reason: string(ownership.Expired), Final: true}, nil
}

func TestFC38_Release_FailsForTheSuccessOfAnOrdinalUnderALostHold(t *testing.T) {
	t.Parallel()
	h, err := clientOf(t, lostAtRelease{}).Acquire(within(t), prod(t), client.Ordinal(42))
	require.NoError(t, err)
	_, err = h.Release(within(t), client.Succeeded())
	require.ErrorAs(t, err, new(*client.LostError))
	require.ErrorContains(t, err, "ordinal 42 may not be recorded")

	_, err = grantedBy(t, lostAtRelease{}).Release(within(t), client.Succeeded())
	require.ErrorAs(t, err, new(*client.LostError))
	require.NotContains(t, err.Error(), "ordinal", "there is no ordinal to lose")
}
