package coordinator

import (
	"cmp"
	"context"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/shared/scope"
)

// parallel is how many commands of one Each wait for the engine at once.
const parallel = 256

// Each calls do for 0 to n-1, waits for all calls, and returns the first error. It leaves
// room in the engine's queue for other requests.
func (c *Core) Each(n int, do func(i int) error) error {
	if c.cfg.Serial {
		var first error
		for i := range n {
			first = cmp.Or(first, do(i))
		}
		return first
	}
	var group errgroup.Group
	group.SetLimit(parallel)
	for i := range n {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

// SettleAll calls Settle for each scope, and waits for all.
func (c *Core) SettleAll(ctx context.Context, due []scope.Scope) {
	_ = c.Each(len(due), func(i int) error {
		c.Settle(ctx, due[i])
		return nil
	})
}

// SettleLater starts a SettleAll that outlives ctx. It blocks only if Config.Serial is set.
func (c *Core) SettleLater(ctx context.Context, due []scope.Scope) {
	ctx = context.WithoutCancel(ctx)
	if c.cfg.Serial {
		c.SettleAll(ctx, due)
		return
	}
	go c.SettleAll(ctx, due)
}

// Settle ends what has expired in a scope and serves its queue. It logs a failure.
func (c *Core) Settle(ctx context.Context, s scope.Scope) {
	if _, err := c.cfg.Engine.Do(ctx, fold.Command{Action: fold.Serve([]scope.Scope{s})}); err != nil {
		c.cfg.Log.Warn("settle", zap.Stringer("scope", s), zap.Error(err))
	}
}

// recheckTimeout bounds one RecheckQueues; what it misses the next one finds.
const recheckTimeout = 10 * time.Second

// RecheckQueues marks every queue as due, so that the next sweep checks it. Call it after a change
// of the policies, for example of a capacity (FC-40). It blocks for at most recheckTimeout.
func (c *Core) RecheckQueues() {
	ctx, cancel := context.WithTimeout(context.Background(), recheckTimeout)
	defer cancel()
	if err := c.cfg.Store.Rouse(ctx); err != nil {
		c.cfg.Log.Error("queues were not checked again after a change of the policies", zap.Error(err))
	}
}
