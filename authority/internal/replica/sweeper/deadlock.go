package sweeper

import (
	"context"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The search reads every lease of the operations that wait, such as 2,000 devices of one pipeline. So a large
// search that finds nothing is repeated less often.
const (
	searchRowsPerSweep = 200
	maxSkippedSearches = 10
)

// searchedQueueHead leaves room for parked requests before the first one that waits for a lease.
const searchedQueueHead = 100

// breakDeadlock rejects the youngest request of a deadlock cycle. A new request that would deadlock
// is rejected at once. This finds two that closed a cycle at the same moment, on two replicas, and
// a cycle through a request that waits for shared leases (DESIGN 3, Request 5).
func (c *Maintenance) breakDeadlock(ctx context.Context) error {
	if c.sweepsWithoutSearch > 0 {
		c.sweepsWithoutSearch--
		return nil
	}
	waiting, lineageLeases, err := c.cfg.Store.Ring(ctx)
	if err != nil {
		return fmt.Errorf("search for deadlocks: %w", err)
	}
	between, err := c.findWaitersForSharedLeases(ctx, waiting, lineageLeases)
	if err != nil {
		return fmt.Errorf("search for deadlocks: %w", err)
	}
	units := func(s scope.Scope) int { return c.cfg.Policies.Find(s).Policy.Slots() }
	blockingDevice := c.core.DeviceRules().FindBlockingDevice(c.core.Inventory())
	cycle := waitqueue.FindDeadlock(slices.Concat(waiting, between), lineageLeases, units, blockingDevice, "")
	rows := len(waiting) + len(lineageLeases)
	inCycle := slices.DeleteFunc(waiting, func(w waitqueue.Waiter) bool { return !w.In(cycle) })
	if len(inCycle) == 0 {
		c.sweepsWithoutSearch = min(rows/searchRowsPerSweep, maxSkippedSearches)
		return nil
	}
	youngest := slices.MaxFunc(inCycle, func(a, b waitqueue.Waiter) int { return a.EnqueuedAt.Compare(b.EnqueuedAt) })
	detail := waitqueue.DescribeDeadlock(cycle)
	c.cfg.Log.Warn("deadlock between waiters: the youngest request is refused", zap.String("request", youngest.ID),
		zap.String("node", youngest.Node), zap.Strings("ring", cycle))
	_, err = c.cfg.Engine.Do(ctx, decide.Command{Action: decide.Refuse(youngest, lease.Deadlock, detail)})
	return err
}

// findWaitersForSharedLeases returns the ordinary requests that stand between shared candidates and the shared leases
// of their scopes. Such a request is no candidate if it holds nothing. But the shared request waits only because of it.
func (c *Maintenance) findWaitersForSharedLeases(
	ctx context.Context, candidates []waitqueue.Waiter, held []lease.Lease,
) (found []waitqueue.Waiter, _ error) {
	isCandidate := map[string]bool{}
	isUnread := map[scope.Scope]bool{} // the queues with a shared candidate
	for _, w := range candidates {
		isCandidate[w.ID] = true
		if !w.Options.Shared {
			continue
		}
		for _, a := range w.ScopeRequests {
			isUnread[a.Scope] = true
		}
	}
	for _, l := range held {
		if !l.IsShared() || !isUnread[l.Scope] {
			continue
		}
		isUnread[l.Scope] = false
		queue, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: l.Scope, State: waitqueue.Waiting, Limit: searchedQueueHead})
		if err != nil {
			return nil, err
		}
		first := slices.IndexFunc(queue, func(w waitqueue.Waiter) bool { return w.Parked == "" && !w.Options.Shared })
		if first >= 0 && !isCandidate[queue[first].ID] {
			isCandidate[queue[first].ID] = true
			found = append(found, queue[first])
		}
	}
	return found, nil
}
