package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/scope"
)

// After a pause, the timer of the former deadline fires together with the news that the lease was
// renewed.
func TestARenewedHoldOutlivesTheTimerOfItsFormerDeadline(t *testing.T) {
	t.Parallel()
	c := clocktest.New(time.Unix(1, 0))
	h := newHold(&Client{clock: c}, scope.Scope{}, &pb.HoldRequest{}, func() {})
	former := c.Boot().Add(time.Second)
	h.event.Deadline = former.Add(time.Second)
	g := newDeadlineGuard(h)
	defer g.stop()
	c.Advance(time.Second)
	for range 2 { // the first is dealt with when the second is taken
		g.setDeadline(former)
		require.Eventually(t, func() bool { return len(g.wake) == 0 }, time.Minute, time.Millisecond)
	}
	require.False(t, h.hasEnded())
	c.Advance(time.Second)
	<-h.done
}
