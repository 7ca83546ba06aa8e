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

// breakRings ends the waiting of the youngest of a ring. Submitting refuses rings;
// two requests that closed one in the same moment, on two replicas, are found
// here (DESIGN 3, Request 5).
func (c *Chores) breakRings(ctx context.Context) error {
	waiting, kin, err := c.cfg.Store.Ring(ctx)
	if err != nil {
		return fmt.Errorf("look for rings of waiters: %w", err)
	}
	ring := waitqueue.Ring(waiting, kin, func(s scope.Scope) int { return c.cfg.Policies.Find(s).Policy.Slots() }, "")
	if len(ring) == 0 {
		return nil
	}
	youngest := slices.MaxFunc(slices.DeleteFunc(waiting, func(w waitqueue.Waiter) bool { return !w.In(ring) }),
		func(a, b waitqueue.Waiter) int { return a.EnqueuedAt.Compare(b.EnqueuedAt) })
	detail := "each of these waits for the next: " + strings.Join(append(ring, ring[0]), " -> ")
	c.cfg.Log.Warn("deadlock between waiters: the youngest request is refused", zap.String("request", youngest.ID),
		zap.String("node", youngest.Node), zap.Strings("ring", ring))
	_, err = c.cfg.Engine.Do(ctx, decide.Command{Action: decide.Refuse(youngest, lease.Deadlock, detail)})
	return err
}
