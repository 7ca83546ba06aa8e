package overview

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// usualCache remembers, for each lease that is held, how long those before it usually took.
type usualCache struct {
	mu      sync.Mutex
	byLease map[string]coordinator.Usual
}

// getOrLoad returns the usual durations of the scopes of these leases. It reads at most limit scopes, and
// leaves out the others that it does not know yet.
func (c *usualCache) getOrLoad(ctx context.Context, s store.Summaries, held []*lease.Lease, limit int) (map[scope.Scope]coordinator.Usual, error) {
	out, missing := c.splitCachedAndMissing(held, limit)
	if len(missing) == 0 {
		return out, nil
	}
	latest, err := s.LastLeases(ctx, slices.Collect(maps.Keys(missing)), 2*coordinator.UsualOf)
	if err != nil {
		return nil, fmt.Errorf("read usual durations: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for sc, ids := range missing {
		out[sc] = coordinator.UsualDuration(latest[sc])
		for _, id := range ids {
			c.byLease[id] = out[sc]
		}
	}
	return out, nil
}

func (c *usualCache) splitCachedAndMissing(held []*lease.Lease, limit int) (out map[scope.Scope]coordinator.Usual, missing map[scope.Scope][]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out, missing = map[scope.Scope]coordinator.Usual{}, map[scope.Scope][]string{}
	for _, l := range held {
		if u, ok := c.byLease[l.ID]; ok {
			out[l.Scope] = u
		} else if len(missing) < limit {
			missing[l.Scope] = append(missing[l.Scope], l.ID)
		}
	}
	return out, missing
}

// evictEndedLeases forgets the leases that have ended.
func (c *usualCache) evictEndedLeases(held []lease.Lease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := make(map[string]coordinator.Usual, len(c.byLease))
	for i := range held {
		if u, ok := c.byLease[held[i].ID]; ok {
			kept[held[i].ID] = u
		}
	}
	c.byLease = kept
}

// Usual returns the usual durations for the rows of one page. A Board knows them only for leases
// that may be overdue.
func (w *Watcher) Usual(ctx context.Context, rows []*Held) (map[scope.Scope]coordinator.Usual, error) {
	held := make([]*lease.Lease, len(rows))
	for i, h := range rows {
		held[i] = h.Lease
	}
	return w.usual.getOrLoad(ctx, w.store, held, len(held))
}
