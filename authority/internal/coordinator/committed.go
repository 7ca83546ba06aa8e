package coordinator

import (
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Committed counts and tells what a transaction did; the engine calls it after
// each commit.
func (c *Core) Committed(commands []fold.Command, out fold.Outcome) {
	c.metrics.count(commands, out)
	for i, r := range out.Results {
		if r.Defect != nil {
			c.cfg.Log.Error("consistency check refused a change",
				zap.String("verb", string(commands[i].Action.Verb)), zap.Stringer("scope", commands[i].Action.Scope), zap.Error(r.Defect))
		}
	}
	for _, l := range out.Ended {
		c.cfg.Log.Info("lease ended", zap.Stringer("scope", l.Scope), zap.String("node", l.Node),
			zap.Stringer("epoch", l.Epoch), zap.String("state", string(l.EndReason)))
	}
	for _, w := range out.Served {
		c.cfg.Log.Info("request left the queue", zap.Stringer("scope", w.Asks[0].Scope), zap.String("node", w.Node), zap.String("request", w.ID),
			zap.String("state", string(w.State)), zap.String("reason", string(w.Reason)), zap.Duration("waited", waited(w)))
	}
	for _, r := range out.Lost {
		c.cfg.Log.Warn("the outcome of an execution is unknown: a person must resolve it", zap.Stringer("key", r.Name), zap.String("node", r.Node), zap.String("attempt", r.Attempt))
	}
	c.cfg.Moved(out.Moved)
}

// waited is how long a request was in the queues.
func waited(w waitqueue.Waiter) time.Duration { return max(w.EndedAt.Sub(w.EnqueuedAt), 0) }
