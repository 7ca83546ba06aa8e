package freeze

import (
	"context"
	"sync"
	"time"
)

const tick = 50 * time.Millisecond

// Watcher measures how late this process wakes up.
type Watcher struct {
	mu      sync.Mutex
	wokeAt  time.Time
	longest time.Duration
}

// StartWatcher watches until ctx ends.
func StartWatcher(ctx context.Context) *Watcher {
	w := &Watcher{wokeAt: time.Now()}
	go func() {
		for ctx.Err() == nil {
			<-time.After(tick)
			w.MeasureLongest()
		}
	}()
	return w
}

// MeasureLongest returns the longest pause so far, also one that has just ended. Call it before the watch ends.
func (w *Watcher) MeasureLongest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.longest = max(w.longest, now.Sub(w.wokeAt)-tick)
	w.wokeAt = now
	return w.longest
}
