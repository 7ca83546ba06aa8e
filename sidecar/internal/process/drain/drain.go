package drain

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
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
	Pending  *egress.Pending
	Entrance *Entrance
	Clock    clock.Clock
	Log      *zap.Logger
	// StopKeepAlives lets no further request begin on an open connection. It returns when none runs, or with
	// its context. It may be nil.
	StopKeepAlives func(context.Context)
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
	const finishing = "the sidecar finishes its last calls, and new connections wait for the next process"
	s.awaitIdle(ctx, begin, "the sidecar serves until nothing is in flight; a second signal stops it at once")
	if ctx.Err() == nil {
		if rest := s.Entrance.shutListeners(); rest > 0 {
			_ = clock.Wait(ctx, s.Clock, rest) // ctx has the error
		}
		s.awaitIdle(ctx, begin, finishing)
	}
	if ctx.Err() == nil && s.StopKeepAlives != nil {
		admission, stop := context.WithTimeout(ctx, admissionTime) // a watch never ends, and is no reason to wait
		s.StopKeepAlives(admission)
		stop()
		s.awaitIdle(ctx, begin, finishing)
	}
	if busy := s.findWork(); ctx.Err() != nil && len(busy.ends) > 0 {
		s.Log.Warn("the sidecar stops, and cuts what is still in flight", busy.toLogFields()...)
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
	busy := s.findWork()
	if len(busy.ends) > 0 {
		s.Log.Info(message, append(busy.toLogFields(), zap.Duration("at_most", begin()))...)
	}
	for ; len(busy.ends) > 0; busy = s.findWork() {
		for _, end := range busy.ends {
			select {
			case <-end:
			case <-ctx.Done():
				return
			}
		}
	}
}

// work is what a stop would cut at one moment.
type work struct {
	scopes            []string
	inFlight, pending int64
	ends              []<-chan struct{} // empty: there is none
}

// findWork reads the pending work first, because that has its permit before it ends.
func (s Stop) findWork() work {
	var w work
	if count, idle := s.Pending.Watch(); count > 0 {
		w.pending, w.ends = count, append(w.ends, idle)
	}
	for key, h := range s.Gate.View().Holds {
		if calls := h.InFlight.Load(); calls > 0 {
			w.scopes = append(w.scopes, h.Term.Scope.String())
			w.inFlight += calls
			w.ends = append(w.ends, s.Gate.Idle(key))
		}
	}
	return w
}

func (w work) toLogFields() []zap.Field {
	scopes := slices.Compact(slices.Sorted(slices.Values(w.scopes)))
	return []zap.Field{zap.Strings("scopes", scopes), zap.Int64("in_flight", w.inFlight), zap.Int64("open_or_waiting", w.pending)}
}
