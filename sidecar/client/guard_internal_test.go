package client

import (
	"bytes"
	"context"
	"runtime/pprof"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/scope"
)

// After a pause, the timer of the former deadline fires together with the news that the lease was
// renewed.
func TestARenewedHoldOutlivesTheTimerOfItsFormerDeadline(t *testing.T) {
	t.Parallel()
	c := clocktest.New(time.Unix(1, 0))
	h := newHold(t.Context(), &Client{clock: c}, scope.Scope{}, &pb.HoldRequest{}, func() {})
	former := c.Boot().Add(time.Second)
	h.event.Deadline = former.Add(time.Second)
	g := newDeadlineGuard(h)
	defer g.stop()
	g.setDeadline(former)
	c.Advance(time.Second)
	c.WaitForTimers(1) // for the renewed deadline
	require.False(t, h.hasEnded())
	c.Advance(time.Second)
	<-h.done
}

func TestTheGuardEndsAHoldWhoseDeadlinePassedDuringASuspend(t *testing.T) {
	t.Parallel()
	c := clocktest.New(time.Unix(1, 0))
	h := newHold(t.Context(), &Client{clock: c}, scope.Scope{}, &pb.HoldRequest{}, func() {})
	h.event.Deadline = c.Boot().Add(time.Minute)
	g := newDeadlineGuard(h)
	defer g.stop()
	g.setDeadline(h.event.Deadline)
	c.Sleep(time.Hour)
	g.setDeadline(h.event.Deadline)
	<-h.Context().Done()
	require.ErrorAs(t, context.Cause(h.Context()), new(*LostError))
}

func TestTheGuardWaitsWithoutAGoroutine(t *testing.T) {
	t.Parallel()
	c := clock.System()
	h := newHold(t.Context(), &Client{clock: c}, scope.Scope{}, &pb.HoldRequest{}, func() {})
	var g *deadlineGuard
	pprof.Do(t.Context(), pprof.Labels("test", "started-by-guard"), func(context.Context) { // a goroutine inherits it
		g = newDeadlineGuard(h)
		g.setDeadline(c.Boot().Add(time.Hour))
	})
	defer g.stop()
	var goroutines bytes.Buffer
	require.NoError(t, pprof.Lookup("goroutine").WriteTo(&goroutines, 1))
	require.NotContains(t, goroutines.String(), "started-by-guard")

	h.event.Deadline = c.Boot().Add(time.Millisecond)
	g.setDeadline(h.event.Deadline)
	<-h.done
}
