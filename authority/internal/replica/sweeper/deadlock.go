package sweeper

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// The search reads every lease of the operations that wait, such as 2,000 devices of one pipeline. So a large
// search that finds nothing is repeated less often.
const (
	searchRowsPerSweep = 200
	maxSkippedSearches = 10
)

// breakDeadlock rejects the youngest request of a deadlock cycle. A new request that would deadlock
// is rejected at once. This finds two that closed a cycle at the same moment, on two replicas
// (DESIGN 3, Request 5).
func (c *Maintenance) breakDeadlock(ctx context.Context) error {
	if c.sweepsWithoutSearch > 0 {
		c.sweepsWithoutSearch--
		return nil
	}
	waiting, lineageLeases, err := c.cfg.Store.Ring(ctx)
	if err != nil {
		return fmt.Errorf("search for deadlocks: %w", err)
	}
	units := func(s scope.Scope) int { return c.cfg.Policies.Find(s).Policy.Slots() }
	cycle := waitqueue.FindDeadlock(waiting, lineageLeases, units, c.core.DeviceRules().FindBlockingDevice(c.core.Inventory()), "")
	if len(cycle) == 0 {
		c.sweepsWithoutSearch = min((len(waiting)+len(lineageLeases))/searchRowsPerSweep, maxSkippedSearches)
		return nil
	}
	youngest := slices.MaxFunc(slices.DeleteFunc(waiting, func(w waitqueue.Waiter) bool { return !w.In(cycle) }),
		func(a, b waitqueue.Waiter) int { return a.EnqueuedAt.Compare(b.EnqueuedAt) })
	detail := "each of these waits for the next: " + strings.Join(append(cycle, cycle[0]), " -> ")
	c.cfg.Log.Warn("deadlock between waiters: the youngest request is refused", zap.String("request", youngest.ID),
		zap.String("node", youngest.Node), zap.Strings("ring", cycle))
	_, err = c.cfg.Engine.Do(ctx, decide.Command{Action: decide.Refuse(youngest, lease.Deadlock, detail)})
	return err
}
