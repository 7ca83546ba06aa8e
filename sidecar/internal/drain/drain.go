package drain

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// admissionTime is how long an accepted connection may take to reach the gate. Nothing signals that it
// never will: a client can open one as a spare.
const admissionTime = 250 * time.Millisecond

const (
	// lastPeriod is the end of a stop in which new writes wait, so that short ones are not cut.
	lastPeriod = 10 * time.Second
	// latecomerTime is how long other writes wait for a call that has begun just at an idle moment.
	latecomerTime = time.Second
	// grantTime is how long a stop waits for grants. An authority that is away must not delay it.
	grantTime         = 2 * time.Second
	grantPollInterval = 10 * time.Millisecond
	workPollInterval  = 50 * time.Millisecond
)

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
	// FindHold is HeldWithFreshPolicy of the keeper. It is called only for the holds of raw connections.
	FindHold func(context.Context, ownership.Key) (node.Held, error)
	// CloseIdleConnections closes the connections between two requests, and accepts further ones. It may be nil.
	CloseIdleConnections func()
	// StopKeepAlives lets no further request begin on an open connection. It returns when none runs, or with
	// its context. It may be nil.
	StopKeepAlives func(context.Context)
}

// Await blocks until nothing is in flight and the Entrance is shut, or until the Limit is reached or ctx ends.
func (s Stop) Await(ctx context.Context) {
	s.Entrance.isStopping.Store(true)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &waiter{Stop: s, lastSeconds: make(chan struct{})}
	w.begin = sync.OnceValue(func() time.Duration { return w.startTimers(ctx, cancel) })
	w.pauseWhenIdle(ctx)
	w.shutEntrance(ctx)
	w.awaitGrants(ctx)
	left := s.findWork(ctx)
	if ctx.Err() != nil && !left.isEmpty() {
		s.Log.Warn("the sidecar stops, and cuts what is still in flight", left.toLogFields()...)
	}
	if left.endless > 0 {
		s.Log.Info("the sidecar closes the connections of controllers and loans, which have to reconnect", zap.Int("connections", left.endless))
	}
}

// waiter is the state of one Await.
type waiter struct {
	Stop
	begin       func() time.Duration // starts the timers once, and returns the timeout
	lastSeconds chan struct{}        // closed when only lastPeriod is left
}

func (w *waiter) startTimers(ctx context.Context, cancel func()) time.Duration {
	timeout := w.Limit.Begin()
	end := w.Clock.NewTimer(timeout)
	last := w.Clock.NewTimer(max(timeout-lastPeriod, 0))
	go func() {
		defer cancel()
		defer end.Stop()
		defer last.Stop()
		for {
			select {
			case <-last.C():
				close(w.lastSeconds)
			case <-end.C():
				return
			case <-w.Limit.CutShort:
				return
			case <-ctx.Done():
				return
			}
		}
	}()
	return timeout
}

// pauseWhenIdle returns with the Entrance paused and nothing in flight, or when ctx has ended.
func (w *waiter) pauseWhenIdle(ctx context.Context) {
	w.logIfBusy(ctx, "the sidecar serves until nothing is in flight, and new jobs wait for the next process; a second signal stops it at once")
	for {
		isIdle := w.awaitIdle(ctx, w.lastSeconds)
		w.sleep(ctx, w.Entrance.pause())
		if ctx.Err() != nil {
			return
		}
		if !isIdle {
			w.finishLastCalls(ctx)
			return
		}
		if w.becomesIdleWithin(ctx, latecomerTime) {
			return
		}
		w.Entrance.resume()
	}
}

func (w *waiter) finishLastCalls(ctx context.Context) {
	w.logIfBusy(ctx, "the time for the stop is nearly over, so new writes wait for the next process")
	if w.CloseIdleConnections != nil {
		w.CloseIdleConnections()
	}
	w.awaitIdle(ctx, nil)
}

// shutEntrance also finishes what has come in by the ways that a pause leaves open.
func (w *waiter) shutEntrance(ctx context.Context) {
	const finishing = "the sidecar finishes its last calls, and new connections wait for the next process"
	if ctx.Err() != nil {
		return
	}
	w.sleep(ctx, w.Entrance.shutListeners())
	w.logIfBusy(ctx, finishing)
	if !w.awaitIdle(ctx, nil) || w.StopKeepAlives == nil {
		return
	}
	admission, stop := context.WithTimeout(ctx, admissionTime) // a watch never ends, and is no reason to wait
	defer stop()
	w.StopKeepAlives(admission)
	w.logIfBusy(ctx, finishing)
	w.awaitIdle(ctx, nil)
}

// awaitGrants lets the requests finish that are being granted. The next process could not give a claimed lease
// to a caller that has never heard of it.
func (w *waiter) awaitGrants(ctx context.Context) {
	until := w.Clock.Boot().Add(grantTime)
	for w.isAcquiring() && w.Clock.Boot().Before(until) && ctx.Err() == nil {
		w.sleep(ctx, grantPollInterval)
	}
}

func (w *waiter) isAcquiring() bool {
	for _, h := range w.Gate.View().Holds {
		if h.Term.State == ownership.Acquiring {
			return true
		}
	}
	return false
}

func (w *waiter) sleep(ctx context.Context, d time.Duration) {
	if d > 0 {
		_ = clock.Wait(ctx, w.Clock, d) // ctx has the error
	}
}

func (w *waiter) logIfBusy(ctx context.Context, message string) {
	if busy := w.findWork(ctx); !busy.isEmpty() {
		w.Log.Info(message, append(busy.toLogFields(), zap.Duration("at_most", w.begin()))...)
	}
}

func (w *waiter) becomesIdleWithin(ctx context.Context, d time.Duration) bool {
	timeout := make(chan struct{})
	stop := clock.Repeat(w.Clock, d, func() time.Duration {
		close(timeout)
		return 0
	})
	defer stop()
	return w.awaitIdle(ctx, timeout)
}

// awaitIdle blocks until nothing is in flight. It returns false if ctx ends first, or if giveUp is closed.
func (w *waiter) awaitIdle(ctx context.Context, giveUp <-chan struct{}) bool {
	for busy := w.findWork(ctx); !busy.isEmpty(); busy = w.findWork(ctx) {
		w.begin()
		if !w.awaitEnds(ctx, giveUp, w.watchEnds(busy)) {
			return false
		}
	}
	return ctx.Err() == nil
}

// awaitEnds blocks until all ends are closed, or only endless connections are left. These keep an end from closing,
// so it also polls. It returns false if ctx ends first, or if giveUp is closed.
func (w *waiter) awaitEnds(ctx context.Context, giveUp <-chan struct{}, ends []<-chan struct{}) bool {
	poll := w.Clock.NewTimer(workPollInterval)
	defer poll.Stop()
	for len(ends) > 0 {
		select {
		case <-ends[0]:
			ends = ends[1:]
		case <-poll.C():
			if w.findWork(ctx).isEmpty() {
				return true
			}
			poll.Reset(workPollInterval)
		case <-giveUp:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}
