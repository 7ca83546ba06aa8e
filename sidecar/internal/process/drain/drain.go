package drain

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// admissionTime is how long an accepted connection may take to reach the gate. Nothing signals that it
// never will: a client can open one as a spare.
const admissionTime = 250 * time.Millisecond

// Limit says how long a stop may wait.
type Limit struct {
	// Begin returns the timeout. It is called once, and only if something is in flight.
	Begin func() time.Duration
	// CutShort is closed to end the wait at once.
	CutShort <-chan struct{}
}

type limitKey struct{}

// WithLimit returns a context whose end asks a sidecar to wait before it stops.
func WithLimit(ctx context.Context, l Limit) context.Context {
	return context.WithValue(ctx, limitKey{}, l)
}

// FindLimit returns what WithLimit was given.
func FindLimit(ctx context.Context) (Limit, bool) {
	l, ok := ctx.Value(limitKey{}).(Limit)
	return l, ok
}

// Stop is the stop of one sidecar.
type Stop struct {
	Limit    Limit
	Gate     *gate.Gate
	Entrance *Entrance
	Clock    clock.Clock
	Log      *zap.Logger
}

// Await blocks until nothing is in flight and the Entrance is shut, or until the Limit is reached or ctx ends.
func (s Stop) Await(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	begin := sync.OnceValue(func() time.Duration {
		timeout := s.Limit.Begin()
		go s.cancelAtLimit(ctx, s.Clock.NewTimer(timeout), cancel)
		return timeout
	})
	s.awaitIdle(ctx, begin, "the sidecar serves until nothing is in flight; a second signal stops it at once")
	if ctx.Err() == nil {
		if rest := s.Entrance.shut(); rest > 0 {
			_ = clock.Wait(ctx, s.Clock, rest) // ctx has the error
		}
		s.awaitIdle(ctx, begin, "the sidecar finishes its last calls, and new connections wait for the next process")
	}
	if busy := s.listBusyHolds(); ctx.Err() != nil && len(busy) > 0 {
		s.Log.Warn("the sidecar stops, and cuts what is still in flight", describe(busy)...)
	}
}

func (s Stop) cancelAtLimit(ctx context.Context, timer clock.Timer, cancel func()) {
	defer cancel()
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-s.Limit.CutShort:
	case <-ctx.Done():
	}
}

// awaitIdle calls begin and logs the message if it has to wait.
func (s Stop) awaitIdle(ctx context.Context, begin func() time.Duration, message string) {
	busy := s.listBusyHolds()
	if len(busy) > 0 {
		s.Log.Info(message, append(describe(busy), zap.Duration("at_most", begin()))...)
	}
	for ; len(busy) > 0; busy = s.listBusyHolds() {
		for _, h := range busy {
			select {
			case <-s.Gate.Idle(h.Term.Key):
			case <-ctx.Done():
				return
			}
		}
	}
}

func (s Stop) listBusyHolds() (busy []ownership.Entry) {
	for _, h := range s.Gate.View().Holds {
		if h.InFlight.Load() > 0 {
			busy = append(busy, h)
		}
	}
	return busy
}

func describe(busy []ownership.Entry) []zap.Field {
	var scopes []string
	var calls int64
	for _, h := range busy {
		scopes = append(scopes, h.Term.Scope.String())
		calls += h.InFlight.Load()
	}
	slices.Sort(scopes)
	return []zap.Field{zap.Strings("scopes", slices.Compact(scopes)), zap.Int64("in_flight", calls)}
}
