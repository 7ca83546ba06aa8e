package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestARequestForTheNextSidecarSaysHowLongItHasWaited(t *testing.T) {
	t.Parallel()
	c := clocktest.New(time.Unix(1, 0))
	h := newHold(t.Context(), &Client{clock: c}, scope.Scope{}, &pb.HoldRequest{Wait: durationpb.New(time.Hour)}, func() {})
	h.recordEvent(&pb.HoldEvent{State: "waiting", Request: "queued-as"})
	h.markSidecarUnreachable()
	for _, waited := range []time.Duration{time.Minute, 2 * time.Minute} {
		c.Advance(time.Minute)
		r, _ := h.buildReconnectRequest()
		require.Equal(t, waited, r.GetWaited().AsDuration())
		require.Equal(t, time.Hour-waited, r.GetWait().AsDuration())
		require.Equal(t, "queued-as", r.GetFormerRequest())
	}
}
