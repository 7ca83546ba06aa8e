package sweeper

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/fullstore"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// closedScopePager reads the closed scopes one page at a time. After the last page it begins again, so the
// cost of a round is bounded and every scope has its turn.
type closedScopePager struct {
	store fullstore.Store
	size  int
	after scope.ID
}

// nextPage returns a page, and whether it is the last one.
func (w *closedScopePager) nextPage(ctx context.Context) (page []lease.Record, last bool, err error) {
	if page, err = w.store.ClosedAfter(ctx, nil, w.after, w.size); err != nil {
		return nil, false, fmt.Errorf("list closed scopes: %w", err)
	}
	if w.after = (scope.ID{}); len(page) == w.size {
		w.after = page[len(page)-1].Scope.ID()
	}
	return page, len(page) < w.size, nil
}

// scanClosedScopes wakes reconcilers for the scopes of one page that have become blocked, and opens those
// that wait for a reset hook which is gone. After the last page it sets the gauges.
func (c *Maintenance) scanClosedScopes(ctx context.Context) error {
	closed, last, err := c.watched.nextPage(ctx)
	if err != nil {
		return err
	}
	for _, r := range closed {
		c.counted[r.State]++
	}
	if last {
		c.blocked.Set(float64(c.counted[lease.Blocked]))
		c.quarantined.Set(float64(c.counted[lease.Quarantined]))
		clear(c.counted)
	}
	c.core.Wake(closed, last)
	return c.openScopesWithoutHook(ctx, closed)
}
