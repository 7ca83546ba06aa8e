package lookup

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// WithTimeout is like context.WithTimeout, but does not count the time during which a lookup of this package
// runs under the returned context. So it adds no Deadline.
func WithTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	t := &timeout{Context: parent, outer: findTimeout(parent), clock: clock.System(), left: d}
	t.ended, t.end = context.WithCancelCause(parent)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.startLocked()
	return t, t.cancel
}

// timeout is a context with a timer that can be paused.
type timeout struct {
	context.Context // the parent

	outer *timeout // the nearest one among the parents, or nil
	clock clock.Clock
	ended context.Context
	end   context.CancelCauseFunc

	mu        sync.Mutex
	lookups   int           // that run now. The timer runs only while there is none
	left      time.Duration // at startedAt
	startedAt time.Time
	stopTimer func()
}

// errExpired is the cause with which a timeout ends itself.
var errExpired = errors.New("the timeout has expired")

type timeoutKey struct{}

func findTimeout(ctx context.Context) *timeout {
	t, _ := ctx.Value(timeoutKey{}).(*timeout)
	return t
}

// Value implements context.Context.
func (t *timeout) Value(key any) any {
	if key == (timeoutKey{}) {
		return t
	}
	return t.Context.Value(key)
}

// Done implements context.Context.
func (t *timeout) Done() <-chan struct{} { return t.ended.Done() }

// Err implements context.Context.
func (t *timeout) Err() error {
	err := t.ended.Err()
	if err != nil && errors.Is(context.Cause(t.ended), errExpired) {
		return context.DeadlineExceeded
	}
	return err
}

// AfterFunc spares package context a goroutine for each child.
func (t *timeout) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(t.ended, f) }

func (t *timeout) cancel() {
	t.end(context.Canceled)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopTimer()
}

func (t *timeout) startLocked() {
	t.startedAt = t.clock.Now()
	t.stopTimer = clock.Repeat(t.clock, max(t.left, 0), func() time.Duration {
		t.end(errExpired)
		return 0
	})
}

func (t *timeout) pause() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lookups++
	if t.lookups == 1 {
		t.stopTimer()
		t.left -= t.clock.Now().Sub(t.startedAt)
	}
}

func (t *timeout) resume() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lookups--
	if t.lookups == 0 && t.ended.Err() == nil {
		t.startLocked()
	}
}

// pauseTimeouts stops every timeout that WithTimeout has put on ctx, until resume is called.
func pauseTimeouts(ctx context.Context) (resume func()) {
	innermost := findTimeout(ctx)
	for t := innermost; t != nil; t = t.outer {
		t.pause()
	}
	return func() {
		for t := innermost; t != nil; t = t.outer {
			t.resume()
		}
	}
}
