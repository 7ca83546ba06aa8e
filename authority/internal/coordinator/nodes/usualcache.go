package nodes

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	usualCacheTTL   = time.Minute // a known duration outlives its holder for so long
	maxCachedUsuals = 10_000      // scopes; with more, the cache is emptied
)

// usualDurationCache caches the usual durations of scopes that requests wait for. The zero value is empty.
type usualDurationCache struct {
	mu      sync.Mutex
	byScope map[scope.Scope]cachedUsual
}

type cachedUsual struct {
	median time.Duration // zero: too few leases were released
	lease  string        // of the holder when it was read
	readAt time.Time
}

// medianHoldTime returns how long the scope of a holder is usually held, or zero if that is not known. It reads
// a bounded number of leases, and only once for each holder. unended is the number of leases that the
// scope has now.
func (u *usualDurationCache) medianHoldTime(ctx context.Context, s store.Summaries, holder *lease.Lease, unended int, now time.Time) (time.Duration, error) {
	u.mu.Lock()
	known := u.byScope[holder.Scope]
	u.mu.Unlock()
	if known.lease == holder.ID || known.median > 0 && now.Sub(known.readAt) < usualCacheTTL {
		return known.median, nil
	}
	latest, err := s.LastLeases(ctx, []scope.Scope{holder.Scope}, unended+2*coordinator.UsualOf)
	if err != nil {
		return 0, err
	}
	median := coordinator.UsualDuration(latest[holder.Scope]).Median
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byScope == nil || len(u.byScope) >= maxCachedUsuals {
		u.byScope = map[scope.Scope]cachedUsual{}
	}
	u.byScope[holder.Scope] = cachedUsual{median: median, lease: holder.ID, readAt: now}
	return median, nil
}
