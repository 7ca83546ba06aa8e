package localapi

import (
	"context"
	"errors"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/nextprocess"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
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

// unusedKeeper fails each request that reaches it.
type unusedKeeper struct{ keeperWithHolds }

func (unusedKeeper) Start(context.Context, node.Request) (ownership.Key, <-chan node.Notice, error) {
	return ownership.Key{}, nil, errors.New("the request has reached the keeper")
}

func TestStartOrReattach_StartsNoRequestAfterAStop(t *testing.T) {
	t.Parallel()
	root, stop := context.WithCancel(t.Context())
	stop()
	cfg := Config{
		Keeper:     unusedKeeper{},
		Clock:      clock.System(),
		Log:        zap.NewNop(),
		IsStopping: func() bool { return true },
	}
	v := &service{s: &Server{cfg: cfg, root: root}}
	var causes []string
	send := func(e *pb.HoldEvent) error {
		causes = append(causes, e.GetCause())
		return nil
	}

	resent := &pb.HoldRequest{Scope: "acme/environment:prod", FormerRequest: ulid.Make().String()}
	_, _, _, err := v.startOrReattach(t.Context(), Peer{}, resent, send)
	require.ErrorIs(t, err, keeper.ErrStopped)
	require.Empty(t, causes)

	_, _, _, err = v.startOrReattach(t.Context(), Peer{}, &pb.HoldRequest{Scope: "acme/environment:prod"}, send)
	require.ErrorIs(t, err, keeper.ErrStopped)
	require.Equal(t, []string{nextprocess.Cause}, causes, "a new job is still told to wait")
}
