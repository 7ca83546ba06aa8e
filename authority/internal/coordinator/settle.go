package coordinator

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/scope"
)

// SettleAll ends what has expired in the scopes and serves their queues. It logs each failure.
func (c *Core) SettleAll(ctx context.Context, due []scope.Scope) {
	commands := make([]decide.Command, len(due))
	for i, s := range due {
		commands[i].Action = decide.Serve([]scope.Scope{s})
	}
	for i, r := range c.cfg.Engine.DoAll(ctx, commands) {
		if r.Err != nil {
			c.cfg.Log.Warn("settle", zap.Stringer("scope", due[i]), zap.Error(r.Err))
		}
	}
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
