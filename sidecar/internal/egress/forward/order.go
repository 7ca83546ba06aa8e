package forward

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// This file keeps the connections of one listener in the order of their arrival. The connect of a caller returns
// before the sidecar has dialled, so its next connection could otherwise reach the provider first.

const (
	// maxDialTurn limits the turn of a scope that is no device. A pool of connections to a distant server must not
	// wait for one round trip after another.
	maxDialTurn = 5 * time.Millisecond
	// maxWriteTurn limits how long a turn lasts after the dial.
	maxWriteTurn = time.Second
)

// turn is the place of a connection among those of its listener. With nil, a connection waits for no other.
type turn struct {
	begun <-chan struct{} // closed when all earlier turns have ended
	leave func()
}

// turnQueue gives out turns. Only one goroutine may use it.
type turnQueue struct{ lastEnded chan struct{} }

func newTurnQueue() *turnQueue {
	q := &turnQueue{lastEnded: make(chan struct{})}
	close(q.lastEnded)
	return q
}

// join returns the next turn. If that ends before it has begun, the later ones still wait for the earlier ones.
func (q *turnQueue) join() *turn {
	begun := q.lastEnded
	ended := make(chan struct{})
	q.lastEnded = ended
	passOn := func() {
		<-begun
		close(ended)
	}
	return &turn{begun: begun, leave: sync.OnceFunc(func() { go passOn() })}
}

// await blocks until all earlier turns have ended.
func (t *turn) await(ctx context.Context) error {
	if t == nil {
		return nil
	}
	select {
	case <-t.begun:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// end may be called more than once, and does not block.
func (t *turn) end() {
	if t != nil {
		t.leave()
	}
}

func (t *turn) endAfter(c clock.Clock, d time.Duration) {
	clock.Repeat(c, d, func() time.Duration {
		t.end()
		return 0
	})
}

// awaitTurn also reports whether a caller that has closed counts as one that has timed out. A command to a device may
// close at once, so only an outage makes it too late. A slow disk or a long queue does not.
func (c *connection) awaitTurn(hadOutage bool) (mayHaveTimedOut bool, _ error) {
	isLate := func() bool { return egress.MayHaveTimedOut(c.f.cfg.Clock, c.arrived) }
	wasLate := isLate()
	if err := c.dest.turn.await(c.ctx); err != nil {
		return false, err
	}
	if c.dest.turn == nil || !c.dest.admitsClosedCaller() {
		return wasLate, nil
	}
	if c.permit.Check().MayWait() { // an outage has begun meanwhile
		hadOutage = true
		if err := c.guard.AwaitCertainty(); err != nil {
			return false, err
		}
	}
	return hadOutage && isLate(), nil
}

// dialAndEndTurn follows turn.await. If the caller has sent data by then, the turn lasts until the first write,
// because a provider may serve its connections side by side.
func (f *Forwarder) dialAndEndTurn(ctx context.Context, caller socketConn, w destination, control socketControl) (socketConn, error) {
	if w.turn == nil {
		return w.dial(ctx, control)
	}
	if w.hold.Scope.Kind() != scope.Device {
		w.turn.endAfter(f.cfg.Clock, maxDialTurn)
	}
	provider, err := w.dial(ctx, control)
	if err == nil && delivery.CountUnread(caller) > 0 {
		w.turn.endAfter(f.cfg.Clock, maxWriteTurn)
	} else {
		w.turn.end()
	}
	return provider, err
}
