package localapi

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestReattach_SendsTheCallerToTheNextProcessAfterAStop(t *testing.T) {
	t.Parallel()
	root, stop := context.WithCancel(t.Context())
	stop()
	v := &service{s: &Server{root: root}}
	_, _, err := v.reattach(t.Context(), Peer{}, &pb.HoldRequest{HoldKey: ownership.NewKey().String()})
	require.ErrorIs(t, err, keeper.ErrStopped)
}
