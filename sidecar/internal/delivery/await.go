package delivery

import (
	"context"
	"math"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// Pauses between two measurements.
const (
	firstPollInterval = time.Millisecond
	maxPollInterval   = 50 * time.Millisecond
)

// Unknown is Progress.Sent if something is on its way that cannot be counted.
const Unknown = math.MaxInt64

// Progress is one measurement. The zero value says that nothing is on its way.
type Progress struct {
	// Sent is at least the number of bytes that the sender has written.
	Sent int64
	// Delivered is at most the number of those that the receiver has.
	Delivered int64
	// Taken grows when the receiver takes bytes, and never because of the sender alone.
	Taken int64
}

// PendingIf returns the Progress of a source that counts no bytes.
func PendingIf(isPending bool) Progress {
	if isPending {
		return Progress{Sent: Unknown}
	}
	return Progress{}
}

// Source is something that may have bytes on their way.
type Source interface {
	Measure() Progress
}

// SourceFunc is a function as a Source.
type SourceFunc func() Progress

// Measure implements Source.
func (f SourceFunc) Measure() Progress { return f() }

// Wait says how Await waits.
type Wait[S Source] struct {
	Clock clock.Clock
	// Timeout is how long a source may make no progress.
	Timeout time.Duration
	// IsHeldBack reports whether this process itself keeps the bytes from leaving. Timeout does not run then.
	IsHeldBack func() bool
	// OnPending is called before each pause, with a source that is waited for.
	OnPending func(S)
}

// awaited is a source that Await waits for.
type awaited[S Source] struct {
	source S
	// limit is the lowest Progress.Sent so far. So it covers what was sent before the first measurement.
	limit    int64
	taken    int64
	stallFor time.Duration
}

// Await blocks until the sources have delivered what was sent before the call. It returns those that have stalled,
// and those that were still pending when ctx ended.
func (w Wait[S]) Await(ctx context.Context, sources []S) (stalled, pending []S) {
	var open []*awaited[S]
	for _, s := range sources {
		open = append(open, &awaited[S]{source: s, limit: Unknown})
	}
	pauses := clock.NewBackoff(firstPollInterval, maxPollInterval, 0)
	var pause time.Duration
	for {
		var left []*awaited[S]
		for _, a := range open {
			switch {
			case a.isDeliveredAfter(pause):
			case a.stallFor >= w.Timeout:
				stalled = append(stalled, a.source)
			case ctx.Err() != nil:
				pending = append(pending, a.source)
			default:
				left = append(left, a)
			}
		}
		open = left
		if len(open) == 0 {
			return stalled, pending
		}
		w.OnPending(open[0].source)
		pause = pauses.NextBackOff()
		_ = clock.Wait(ctx, w.Clock, pause) // the next round sees the end of ctx
		if w.IsHeldBack() {
			pause = 0
		}
	}
}

// isDeliveredAfter measures the source. It adds up pauses and reads no clock, so that a freeze of this process does
// not count as a stall of the receiver.
func (a *awaited[S]) isDeliveredAfter(pause time.Duration) bool {
	p := a.source.Measure()
	a.limit = min(a.limit, p.Sent)
	a.stallFor += pause
	if p.Taken > a.taken {
		a.taken = p.Taken
		a.stallFor = 0
	}
	return p.Delivered >= a.limit
}
