package clock

import (
	"sync"
	"time"
)

// Repeat calls poll after first, and again after each pause that poll returns, until it returns 0.
// With the system's clock no goroutine waits meanwhile, so a poll that is stopped in time costs
// little. stop blocks while poll runs, and poll must not call it.
func Repeat(c Clock, first time.Duration, poll func() time.Duration) (stop func()) {
	r := &repeater{clock: c, poll: poll}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancel = afterFunc(c, first, r.pollAndReschedule)
	return r.stop
}

type repeater struct {
	clock Clock
	poll  func() time.Duration

	mu     sync.Mutex
	cancel func() bool // nil after the end
}

func (r *repeater) pollAndReschedule() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cancel == nil {
		return
	}
	r.cancel = nil
	if pause := r.poll(); pause > 0 {
		r.cancel = afterFunc(r.clock, pause, r.pollAndReschedule)
	}
}

func (r *repeater) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cancel != nil {
		r.cancel()
		r.cancel = nil
	}
}

// afterFunc is time.AfterFunc for any Clock. Call cancel at most once.
func afterFunc(c Clock, d time.Duration, f func()) (cancel func() bool) {
	if _, ok := c.(system); ok {
		return time.AfterFunc(d, f).Stop
	}
	timer, cancelled := c.NewTimer(d), make(chan struct{})
	go func() {
		select {
		case <-timer.C():
			f()
		case <-cancelled:
		}
	}()
	return func() bool {
		timer.Stop()
		close(cancelled)
		return true
	}
}
