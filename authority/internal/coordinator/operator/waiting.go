package operator

import (
	"cmp"
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// shownQueue is how many requests of a scope's queue Explain lists.
const shownQueue = 10

// parked is the state in a filter that selects the waiting requests which let others pass.
const parked waitqueue.State = "parked"

// WaiterQuery selects requests. Zero fields select all that wait.
type WaiterQuery LeaseQuery

// Waiters returns a page of the requests for scopes that the user reads. Those that wait come
// first, in the order in which they are served, each with its position. The others follow, newest
// first.
func (c *Coordinator) Waiters(ctx context.Context, p access.Person, q WaiterQuery) (none page.Of[coordinator.Place], _ error) {
	f, err := q.toStoreFilter(p)
	pg, errPage := c.parsePageRequest(page.Named("waiters", q), q.Page)
	if err := cmp.Or(err, errPage); err != nil {
		return none, err
	}
	f.AsOf, f.After, f.Limit = pg.asOf, pg.after, pg.storeLimit()
	rows, err := c.cfg.Store.Waiters(ctx, f)
	if err != nil {
		return none, err
	}
	found, err := buildPage(pg, rows, f.Cursor, func() (int, error) { return c.cfg.Store.CountWaiters(ctx, f) })
	if err != nil {
		return none, err
	}
	waiters := page.Map(found, ViewOf(p).Place)
	return waiters, c.addPositions(ctx, waiters.Rows, f.Scope)
}

func (q WaiterQuery) toStoreFilter(p access.Person) (store.WaiterFilter, error) {
	l, err := LeaseQuery(q).toStoreFilter(p)
	state := waitqueue.State(q.State)
	f := store.WaiterFilter{Scope: l.Scope, Scopes: l.Scopes, Node: l.Node, Holder: l.Holder, Search: l.Search, FromID: l.FromID, Ended: l.Ended}
	switch state {
	case waitqueue.Waiting, parked:
		f.Ended, f.Parked = false, state == parked
	case waitqueue.Granted, waitqueue.Left:
		f.Ended, f.State = true, state
	}
	return f, cmp.Or(err, input.CheckFilter("state", state, []waitqueue.State{waitqueue.Waiting, parked, waitqueue.Granted, waitqueue.Left}))
}

// addPositions gives each waiting request its position in the queue of one scope. Without a scope
// it is the position in that visible queue in which the request is furthest back.
func (c *Coordinator) addPositions(ctx context.Context, waiters []coordinator.Place, in scope.Scope) error {
	var waiting []string
	for _, p := range waiters {
		if p.Waiter.State == waitqueue.Waiting {
			waiting = append(waiting, p.Waiter.ID)
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	positions, err := c.cfg.Store.Positions(ctx, waiting)
	for i, p := range waiters {
		for _, a := range p.Waiter.Asks {
			if in.IsZero() || a.Scope == in {
				waiters[i].Position = max(waiters[i].Position, positions[store.InQueue{Request: p.Waiter.ID, Scope: a.Scope.ID()}])
			}
		}
	}
	return err
}

// explainQueue adds who waits for the scope.
func (c *Coordinator) explainQueue(ctx context.Context, view View, x *Explanation) error {
	if x.Queued == 0 {
		return nil
	}
	waiting, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: x.Scope, Limit: coordinator.MostAhead})
	for i, w := range waiting[:min(len(waiting), shownQueue)] {
		x.Queue = append(x.Queue, view.Place(w))
		x.Queue[i].Position = i + 1
	}
	if i := slices.IndexFunc(waiting, func(w waitqueue.Waiter) bool { return blocksLaterRequests(w, x.Scope) }); i >= 0 {
		first := view.Place(waiting[i])
		x.First = &first
	}
	return err
}

// blocksLaterRequests reports whether later requests for s must wait for w, even when s is free: w waits
// for all of its scopes together. A parked request lets others pass.
func blocksLaterRequests(w waitqueue.Waiter, s scope.Scope) bool {
	return w.Parked == "" && slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool { return a.Scope == s && w.Takes(a) })
}
