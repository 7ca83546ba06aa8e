package people

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// shownQueue is how many requests of a scope's queue Explain lists.
const shownQueue = 10

// WaiterQuery selects requests. Zero fields select everything that waits.
type WaiterQuery struct {
	Scope string
	Node  string
	Ended bool
	Limit int // 0: 1000; at most 10000
}

// Waiters lists requests in the queues, in the order in which they are served;
// with a scope, each has its position.
func (c *Coordinator) Waiters(ctx context.Context, p access.Person, q WaiterQuery) ([]coordinator.Place, error) {
	s, err := listed(p, q.Scope, q.Node)
	if err != nil {
		return nil, err
	}
	limit := atMost(q.Limit)
	var out []coordinator.Place
	for _, tenant := range tenantsOf(p, s) {
		found, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Tenant: tenant, Scope: s, Node: q.Node, Ended: q.Ended, Limit: limit})
		if err != nil {
			return nil, err
		}
		for _, w := range found {
			place := coordinator.Place{Waiter: w}
			if w.State == waitqueue.Waiting && q.Scope != "" && q.Node == "" {
				place.Position = len(out) + 1
			}
			out = append(out, place)
		}
	}
	return out[:min(len(out), limit)], nil
}

// explainQueue adds who waits for the scope.
func (c *Coordinator) explainQueue(ctx context.Context, x *Explanation) error {
	if x.Queued == 0 {
		return nil
	}
	waiting, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: x.Scope, Limit: coordinator.MostAhead})
	for i, w := range waiting[:min(len(waiting), shownQueue)] {
		x.Queue = append(x.Queue, coordinator.Place{Waiter: w, Position: i + 1})
	}
	if i := slices.IndexFunc(waiting, func(w waitqueue.Waiter) bool { return keeps(w, x.Scope) }); i >= 0 {
		x.First = &waiting[i]
	}
	return err
}

// keeps reports whether later requests for s must wait for w, even when s is free: w waits
// for all of its scopes together. A parked request lets others pass.
func keeps(w waitqueue.Waiter, s scope.Scope) bool {
	return w.Parked == "" && slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool { return a.Scope == s && w.Takes(a) })
}
