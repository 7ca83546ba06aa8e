package egress

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
)

const (
	// closeTimeout is how long a provider may take to end its half after a release with the connection open.
	closeTimeout = 250 * time.Millisecond
	// pauseTimeout is how long a caller may go on sending then. It is enough for a single message to be followed by
	// delivery.IdleTime.
	pauseTimeout = 4 * delivery.IdleTime
)

// HangUp ends a connection that is open at a release or a stop.
type HangUp struct {
	Clock  clock.Clock
	Caller interface{ CloseRead() error }
	Meter  *delivery.Meter
	// AwaitData blocks while the sidecar itself holds the data back, and reports whether it had to. No timeout runs
	// meanwhile.
	AwaitData func(context.Context) (hasWaited bool)
	// Cut resets both sides.
	Cut func()
}

// Start does not block. The provider gets the end of the stream only where the caller has paused, because it would
// take a part for the whole. It then has a moment to end its own half. ctx ends with the connection.
func (h HangUp) Start(ctx context.Context) {
	go func() {
		if h.endAtPause(ctx) {
			_ = h.Caller.CloseRead() // the caller may have closed it
			h.awaitProvider(ctx)
		} else if ctx.Err() == nil {
			h.Meter.NoteDrop()
		}
		if ctx.Err() == nil {
			h.Cut()
		}
	}()
}

// endAtPause returns false if the caller goes on sending, or ctx ends.
func (h HangUp) endAtPause(ctx context.Context) bool {
	pauses := clock.NewBackoff(firstPollInterval, maxPollInterval, 0)
	var waited time.Duration
	for !h.Meter.EndIfIdle() {
		if h.AwaitData(ctx) {
			waited = 0
		}
		pause := pauses.NextBackOff()
		waited += pause
		if waited > pauseTimeout || clock.Wait(ctx, h.Clock, pause) != nil {
			return false
		}
	}
	return true
}

func (h HangUp) awaitProvider(ctx context.Context) {
	h.AwaitData(ctx)
	for clock.Wait(ctx, h.Clock, closeTimeout) == nil {
		if !h.AwaitData(ctx) {
			return
		}
	}
}
