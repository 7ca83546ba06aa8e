package sweeper

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/trends"
	"github.com/forgeyard/concurrency/shared/clock"
)

// trendsBudget ends a round of SumTrends, so that a long history does not delay pruning.
const trendsBudget = 3 * time.Second

// SumTrends adds the latest history to the sums of the charts. It waits while the store's clock or its records
// are in doubt. It may run beside the other methods.
func (c *Maintenance) SumTrends(ctx context.Context) error {
	st, hasTrends := c.cfg.Store.(trends.Store)
	if !hasTrends {
		return nil
	}
	history := c.cfg.Engine.History()
	until := c.cfg.Clock.Boot().Add(trendsBudget)
	for c.cfg.Clock.Boot().Before(until) && !c.isHistoryInDoubt(history) {
		now := c.cfg.Engine.KeptUntil() // a clock that is stepped ahead must not move the cursor, or delete sums
		hasMore, err := trends.History{Store: st}.Sum(ctx, now)
		if err != nil || !hasMore {
			return err
		}
		err = clock.Wait(ctx, c.cfg.Clock, maxPruneRest)
		if err != nil {
			return err
		}
	}
	return nil
}
