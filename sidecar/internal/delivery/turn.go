package delivery

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// Turn is the place of a connection among those of its listener. With nil, a connection waits for no other.
type Turn struct {
	begun <-chan struct{} // closed when all earlier turns have ended
	leave func()
}

// TurnQueue gives out turns. Only one goroutine at a time may use it.
type TurnQueue struct{ lastEnded chan struct{} }

func NewTurnQueue() *TurnQueue {
	q := &TurnQueue{lastEnded: make(chan struct{})}
	close(q.lastEnded)
	return q
}

// Join returns the next turn. If that ends before it has begun, the later ones still wait for the earlier ones.
func (q *TurnQueue) Join() *Turn {
	begun := q.lastEnded
	ended := make(chan struct{})
	q.lastEnded = ended
	passOn := func() {
		<-begun
		close(ended)
	}
	return &Turn{begun: begun, leave: sync.OnceFunc(func() { go passOn() })}
}

// Await blocks until all earlier turns have ended.
func (t *Turn) Await(ctx context.Context) error {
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

// End may be called more than once, and does not block.
func (t *Turn) End() {
	if t != nil {
		t.leave()
	}
}

// EndAfter does not block either.
func (t *Turn) EndAfter(c clock.Clock, d time.Duration) {
	clock.Repeat(c, d, func() time.Duration {
		t.End()
		return 0
	})
}
