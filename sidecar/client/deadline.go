package client

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// askTimeout is how long a process that was paused waits for the sidecar's response.
	askTimeout = time.Second
	// earlyCheck is how long before a deadline the guard checks that this process runs. The delay of the last
	// timer alone would not show a pause that ends close to the deadline.
	earlyCheck = time.Second
)

// deadlineGuard ends the hold at its deadline by this process' own clock: the sidecar
// may be dead, or we may have been stopped. No goroutine waits for that deadline. Only the
// goroutine that follows the events may call setDeadline and stop. Both block while the guard asks the sidecar.
type deadlineGuard struct {
	h         *Hold
	stopTimer func() // nil: there is no deadline

	// ranBefore is the last deadline before which this process had the time to read a renewal.
	ranBefore boottime.Instant
	// response is what the sidecar has said after the last pause. The stream can still deliver older events.
	response Event
}

func newDeadlineGuard(h *Hold) *deadlineGuard { return &deadlineGuard{h: h} }

// setDeadline replaces the deadline, and 0 removes it. It sets the timer again also for the same
// deadline, because a timer does not count the time for which the machine was suspended.
func (g *deadlineGuard) setDeadline(at boottime.Instant) {
	g.stop()
	if at == 0 {
		return
	}
	if g.h.Current().outlastsSilence {
		at = at.Add(-earlyCheck)
	}
	c := g.h.c.clock
	g.stopTimer = clock.Repeat(c, at.Sub(c.Boot()), g.enforceDeadline)
}

func (g *deadlineGuard) stop() {
	if g.stopTimer != nil {
		g.stopTimer()
		g.stopTimer = nil
	}
}

// enforceDeadline ends the hold and returns 0, or returns the time until the next check.
func (g *deadlineGuard) enforceDeadline() time.Duration {
	now := g.askIfPaused()
	latest := g.latestEvent()
	left := latest.finalDeadline().Sub(now)
	switch {
	case left <= 0:
		g.h.endHold(ownership.Expired, latest.describeExpiry(now), nil)
		return 0
	case left > earlyCheck:
		return left - earlyCheck
	case left > earlyCheck/2:
		g.ranBefore = latest.finalDeadline()
	}
	return left
}

func (g *deadlineGuard) latestEvent() Event {
	current := g.h.Current()
	if current.sentAt.Before(g.response.sentAt) {
		return g.response
	}
	return current
}

// askIfPaused asks the sidecar once for each pause, and returns the time after that.
func (g *deadlineGuard) askIfPaused() boottime.Instant {
	now := g.h.c.clock.Boot()
	for g.shouldAsk(now) {
		due := now.Add(askTimeout)
		timeout := earliestNonZero(due, g.latestEvent().EndsAt).Sub(now)
		g.askSidecar(timeout)
		now = g.h.c.clock.Boot()
		wasPausedAgain := now.Sub(due) > maxTimerDelay
		if !wasPausedAgain {
			break
		}
	}
	return now
}

// shouldAsk reports whether the deadline has passed during a pause in which the sidecar may have renewed the hold.
// Work bypasses the sidecar, so it gets no time beyond the deadline.
func (g *deadlineGuard) shouldAsk(now boottime.Instant) bool {
	latest := g.latestEvent()
	deadline := latest.finalDeadline()
	hasReachedEnd := latest.EndsAt != 0 && !now.Before(latest.EndsAt)
	if !latest.outlastsSilence || now.Before(deadline) || hasReachedEnd {
		return false
	}
	wasPaused := g.ranBefore != deadline || now.Sub(deadline) > maxTimerDelay
	return wasPaused && !g.h.hasWork() && !g.h.hasEnded()
}

// askSidecar reads the present state of the hold. After an error, the deadline stays as it is.
func (g *deadlineGuard) askSidecar(timeout time.Duration) {
	h := g.h
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		_ = clock.Wait(ctx, h.c.clock, timeout)
		cancel()
	}()
	m, err := h.fetchState(ctx)
	// The connection can be that to a sidecar which has stopped during the pause.
	for status.Code(err) == codes.Unavailable && clock.Wait(ctx, h.c.clock, firstPause) == nil {
		m, err = h.fetchState(ctx)
	}
	if err != nil {
		return
	}
	g.response, _ = h.c.mergeEvents(m)
	h.cancelIfLostOrSuperseded(g.response)
}

func (h *Hold) fetchState(ctx context.Context) (*pb.HoldEvent, error) {
	stream, err := h.c.api.Watch(ctx, &pb.WatchRequest{HoldKey: h.Key(), Grace: h.request.GetGrace()})
	if err != nil {
		return nil, err
	}
	return stream.Recv()
}
