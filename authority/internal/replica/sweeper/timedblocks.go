package sweeper

import (
	"context"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// blockWatch is a timed block, with the time at which this replica first read it. Its job could no longer
// send by then. The time is by boottime, so no step of a clock shortens it, and a restart begins it again.
type blockWatch struct {
	block string // lease.TimedBlock.ID
	since boottime.Instant
}

// blockWatches holds the timed blocks of the last walk over the closed scopes, and of the present one.
type blockWatches struct {
	last, present map[scope.Scope]blockWatch
}

// watchBlock returns the watch of a block, and begins it if the block is new.
func (w *blockWatches) watchBlock(s scope.Scope, block string, now boottime.Instant) blockWatch {
	watch := w.last[s]
	if watch.block != block {
		watch = blockWatch{block: block, since: now}
	}
	if w.present == nil {
		w.present = map[scope.Scope]blockWatch{}
	}
	w.present[s] = watch
	return watch
}

// endWalk forgets the blocks that the walk has not found.
func (w *blockWatches) endWalk() {
	w.last = w.present
	w.present = nil
}

// keepWatches lets the watches of scopes that could not be read outlast the walk.
func (w *blockWatches) keepWatches(records []lease.Record) {
	for _, r := range records {
		if watch, isWatched := w.last[r.Scope]; isWatched {
			w.watchBlock(r.Scope, watch.block, watch.since)
		}
	}
}

// reopenTimedBlocks opens those of the closed scopes whose time is over (DESIGN 5.9). It reads nothing
// unless a blocked scope has the policy reopen_after.
func (c *Maintenance) reopenTimedBlocks(ctx context.Context, closed []lease.Record) error {
	needsCheck := func(r lease.Record) bool { return !c.core.FindPolicyInForce(r).MayHaveTimedBlock(r) }
	candidates := slices.DeleteFunc(slices.Clone(closed), needsCheck)
	if len(candidates) == 0 {
		return nil
	}
	unsettled, err := c.readUnsettledByScope(ctx)
	if err != nil {
		c.timedBlocks.keepWatches(candidates)
		return err
	}
	now := c.cfg.Clock.Boot() // after the read, so that no time from before the report counts
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	var due []decide.Command
	for _, r := range candidates {
		block, isTimed := f.FindTimedBlock(c.core.FindPolicyInForce(r), r, unsettled[r.Scope])
		if !isTimed {
			continue
		}
		waited := now.Sub(c.timedBlocks.watchBlock(r.Scope, block.ID, now).since)
		isNew := c.timedBlocks.last[r.Scope].block != block.ID
		needsReview := isNew && slices.ContainsFunc(unsettled[r.Scope], lease.Lease.IsOfLostRunner)
		if waited >= block.After || needsReview {
			due = append(due, decide.Command{Action: decide.ReopenAfterTime(r.Scope, block.ID, waited)})
		}
	}
	return c.reopenAndServe(ctx, due, func(s scope.Scope) {
		c.cfg.Log.Info("scope reopened without a check: the time of reopen_after has passed", zap.Stringer("scope", s))
	})
}

// readUnsettledByScope has no limit, because a rule must not see only some leases of a scope.
func (c *Maintenance) readUnsettledByScope(ctx context.Context) (map[scope.Scope][]lease.Lease, error) {
	const noLimit = 1<<31 - 1
	all, err := c.cfg.Store.Unsettled(ctx, scope.Scope{}, noLimit)
	if err != nil {
		return nil, fmt.Errorf("list unsettled leases: %w", err)
	}
	byScope := map[scope.Scope][]lease.Lease{}
	for _, l := range all {
		byScope[l.Scope] = append(byScope[l.Scope], l)
	}
	return byScope, nil
}
