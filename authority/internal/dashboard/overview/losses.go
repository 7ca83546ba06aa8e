package overview

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	lossWindow           = 7 * 24 * time.Hour
	lossRequests         = 20000 // the latest ones within the window
	lossesShown          = 5
	lossCacheTTL         = time.Minute            // then they are read again
	firstLossReadTimeout = 100 * time.Millisecond // for the first read
)

// Losses are the scopes at which requests have lost the most time, the worst first.
type Losses struct {
	Since  time.Time // zero: they are being read
	Scopes []Loss
}

// Loss is the time that requests have waited for one scope.
type Loss struct {
	Scope  scope.Scope
	Total  time.Duration
	Waits  int
	Median time.Duration
}

type lossCache struct {
	mu      sync.Mutex
	all     Losses
	due     boottime.Instant
	reading chan struct{} // closed when the latest read has ended
}

// Losses returns the worst scopes that the user reads. It uses a cache, and starts a read
// when that is old.
func (w *Watcher) Losses(ctx context.Context, p access.Operator) Losses {
	all, reading := w.getOrRefreshLosses()
	if all.Since.IsZero() {
		waitWithTimeout(ctx, w.clock, reading, firstLossReadTimeout)
		all, _ = w.getOrRefreshLosses()
	}
	out := Losses{Since: all.Since}
	for _, l := range all.Scopes {
		if len(out.Scopes) < lossesShown && p.Reads(l.Scope) {
			out.Scopes = append(out.Scopes, l)
		}
	}
	return out
}

func waitWithTimeout(ctx context.Context, c clock.Clock, done <-chan struct{}, timeout time.Duration) {
	timer := c.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C():
	case <-ctx.Done():
	}
}

func (w *Watcher) getOrRefreshLosses() (Losses, <-chan struct{}) {
	c := &w.lossCache
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := w.clock.Boot(); c.reading == nil || !now.Before(c.due) {
		c.due, c.reading = now.Add(lossCacheTTL), make(chan struct{})
		go w.readWaitTimeLosses(c.reading)
	}
	return c.all, c.reading
}

func (w *Watcher) readWaitTimeLosses(done chan<- struct{}) {
	defer close(done)
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	past, err := w.store.Waiters(ctx, store.WaiterFilter{Ended: true, After: &store.Cursor{Ended: true, ID: lastULID}, Limit: lossRequests})
	if err != nil {
		w.log.Warn("the dashboard cannot read how long requests have waited", zap.Error(err))
		return
	}
	all := sumWaitTimeByScope(past, w.coordinator.StoreNow())
	w.lossCache.mu.Lock()
	defer w.lossCache.mu.Unlock()
	w.lossCache.all = all
}

const lastULID = "7ZZZZZZZZZZZZZZZZZZZZZZZZZ"

// sumWaitTimeByScope takes requests that wait no more, the newest first.
func sumWaitTimeByScope(past []waitqueue.Waiter, now time.Time) Losses {
	out := Losses{Since: now.Add(-lossWindow)}
	if len(past) == lossRequests && past[len(past)-1].EnqueuedAt.After(out.Since) {
		out.Since = past[len(past)-1].EnqueuedAt
	}
	waits := map[scope.Scope][]time.Duration{}
	for _, w := range past {
		for _, a := range w.ScopeRequests {
			if w.EndedAt.After(out.Since) {
				waits[a.Scope] = append(waits[a.Scope], max(w.EndedAt.Sub(w.EnqueuedAt), 0))
			}
		}
	}
	for sc, spans := range waits {
		slices.Sort(spans)
		l := Loss{Scope: sc, Waits: len(spans), Median: spans[len(spans)/2]}
		for _, d := range spans {
			l.Total += d
		}
		out.Scopes = append(out.Scopes, l)
	}
	slices.SortFunc(out.Scopes, func(a, b Loss) int { return cmp.Or(cmp.Compare(b.Total, a.Total), a.Scope.Compare(b.Scope)) })
	return out
}
