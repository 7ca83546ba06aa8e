package sweeper

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
)

// The pace of pruning.
const (
	// A batch is the rows of one transaction, during which an embedded store grants nothing. The largest
	// one deletes more rows than the largest batch of commands adds.
	minPruneBatch = 512
	maxPruneBatch = 4096
	// maxPruneRest bounds the rest after a full batch, which otherwise is as long as the batch took. Under
	// load that time is mostly the wait for grants, and so long a rest would let them get ahead.
	maxPruneRest = 20 * time.Millisecond
	// pruneBudget ends a round, so that the next one reads again what a recovery needs.
	pruneBudget = 5 * time.Second
)

// Prune deletes rows that were kept long enough, and ends the freezes that have expired. It deletes
// nothing during an expiry pause, when the store's clock may be wrong. It may run beside the other methods.
func (c *Maintenance) Prune(ctx context.Context) error {
	c.isBehind = false
	history := c.cfg.Engine.History()
	if history.Pause != 0 {
		return c.endExpiredFreezes(ctx)
	}
	needs, err := c.readRecoveryNeeds(ctx)
	if err != nil {
		return err
	}
	err = c.deleteOldRows(ctx, c.retentionFor(needs), history)
	if err != nil {
		return fmt.Errorf("prune: %w", err)
	}
	return errors.Join(c.endExpiredFreezes(ctx), c.endAbandonedSessions(ctx, needs))
}

// IsBehind reports whether the last Prune has left work. Do not call it while Prune runs.
func (c *Maintenance) IsBehind() bool { return c.isBehind }

// deleteOldRows lets the tables take turns until none has old rows or the budget is used up. The batch
// doubles after a round that has left rows, and halves after any other. keep is valid only for history.
func (c *Maintenance) deleteOldRows(ctx context.Context, keep store.Retention, history engine.History) error {
	steps := c.cfg.Store.PruneSteps(keep)
	until := c.cfg.Clock.Boot().Add(pruneBudget)
	for len(steps) > 0 && c.cfg.Clock.Boot().Before(until) {
		var err error
		steps, err = c.runStepsOnce(ctx, steps, history)
		if err != nil {
			return err
		}
	}
	if len(steps) == 0 {
		c.pruneBatch = max(c.pruneBatch/2, minPruneBatch)
		return nil
	}
	c.isBehind = true
	c.pruneBatch = min(c.pruneBatch*2, maxPruneBatch)
	return nil
}

// runStepsOnce returns the steps that may have more rows. It returns none if the history is in doubt.
func (c *Maintenance) runStepsOnce(ctx context.Context, steps []store.PruneStep, history engine.History) (unfinished []store.PruneStep, _ error) {
	for _, step := range steps {
		if c.isHistoryInDoubt(history) {
			return nil, nil
		}
		began := c.cfg.Clock.Boot()
		deleted, err := step.Delete(ctx, c.pruneBatch)
		if err != nil {
			return nil, fmt.Errorf("table %s: %w", step.Table, err)
		}
		if deleted < c.pruneBatch {
			continue
		}
		unfinished = append(unfinished, step)
		took := c.cfg.Clock.Boot().Sub(began)
		err = clock.Wait(ctx, c.cfg.Clock, min(took, maxPruneRest))
		if err != nil {
			return nil, err
		}
	}
	return unfinished, nil
}

// isHistoryInDoubt reports whether a failover, a data loss or an expiry pause has begun since before, or the
// replicas recover from a failover. Their logs can be replayed only on the rows that they had read.
func (c *Maintenance) isHistoryInDoubt(before engine.History) bool {
	if errors.Is(c.cfg.Engine.CheckRenewalsAllowed(), engine.ErrRecovering) {
		return true
	}
	now := c.cfg.Engine.History()
	return now.Pause != 0 || now.Generation != before.Generation || now.Identity != before.Identity
}
