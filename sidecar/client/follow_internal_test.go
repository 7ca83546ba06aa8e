package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/nextprocess"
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

func TestI9_ARequestThatWasHeldBackKeepsItsArrivalAndItsWholeWait(t *testing.T) {
	t.Parallel()
	for _, wait := range []time.Duration{0, time.Minute} {
		c := clocktest.New(time.Unix(1, 0))
		h := newHold(t.Context(), &Client{clock: c}, scope.Scope{}, &pb.HoldRequest{Wait: durationpb.New(wait)}, func() {})
		h.recordEvent(&pb.HoldEvent{State: "waiting", Cause: nextprocess.Cause})
		for _, waited := range []time.Duration{5 * time.Minute, 10 * time.Minute} {
			c.Advance(5 * time.Minute)
			r, _ := h.buildReconnectRequest()
			require.Equal(t, waited, r.GetWaited().AsDuration())
			require.Equal(t, wait, r.GetWait().AsDuration())
		}

		h.recordEvent(&pb.HoldEvent{State: "waiting"})
		c.Advance(time.Second)
		r, _ := h.buildReconnectRequest()
		require.Equal(t, 10*time.Minute+time.Second, r.GetWaited().AsDuration(), "after a second restart")
		require.Equal(t, max(wait-time.Second, 0), r.GetWait().AsDuration())
	}
}
