package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

const (
	mostAhead  = 1000 // positions further back are not counted
	shownAhead = 3    // of those who go first
	shownQueue = 10   // of a scope's queue, when it is explained
)

// Place is a request with its place in the queues.
type Place struct {
	Waiter waitqueue.Waiter
	// Position is that of the queue in which it is furthest back; 1 is next, 0 is
	// none. It stops counting at mostAhead.
	Position int
	Ahead    []Ahead        // the nearest of those who go first there
	HeldBy   *lease.Summary // who has what it waits for; nil: nobody, or it was not looked up
}

// Ahead is a request that is served earlier, with the reason.
type Ahead struct {
	Waiter waitqueue.Waiter
	Scope  scope.Scope
	Why    string
}

// Waiting tells a node how a request of its session stands (FC-85).
func (c *Coordinator) Waiting(ctx context.Context, caller Caller, session, request string) (Place, error) {
	if err := checkULID("request", request); err != nil {
		return Place{}, err
	}
	found, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{IDs: []string{request}, Ended: true, Limit: 1})
	if err != nil {
		return Place{}, err
	}
	if len(found) == 0 || found[0].Session != session || found[0].Node != caller.Node {
		return Place{}, fmt.Errorf("request %s: %w", request, ErrNotFound)
	}
	return c.place(ctx, found[0])
}

// place finds the queue that keeps w waiting for longest.
func (c *Coordinator) place(ctx context.Context, w waitqueue.Waiter) (Place, error) {
	p := Place{Waiter: w}
	if w.State != waitqueue.Waiting {
		return p, nil
	}
	for _, a := range w.Asks {
		ahead, nearest, err := c.cfg.Store.Ahead(ctx, a.Scope, w.Key(), mostAhead, shownAhead)
		if err != nil {
			return p, err
		}
		if ahead+1 <= p.Position {
			continue
		}
		p.Position, p.Ahead = ahead+1, nil
		for _, first := range nearest {
			p.Ahead = append(p.Ahead, Ahead{Waiter: first, Scope: a.Scope, Why: whyFirst(first, w)})
		}
	}
	return p, c.heldBy(ctx, &p)
}

// heldBy describes the holder of the first scope that is held.
func (c *Coordinator) heldBy(ctx context.Context, p *Place) error {
	f := c.facts(c.cfg.Engine.StoreNow())
	for _, a := range p.Waiter.Asks {
		view, err := c.cfg.Store.Scope(ctx, a.Scope)
		if err != nil {
			return err
		}
		for _, l := range view.Leases {
			if l.Units() > 0 {
				p.HeldBy = f.Summarize(l, view.Sessions[l.Session])
				return nil
			}
		}
	}
	return nil
}

// whyFirst says why one is served before another one that waits.
func whyFirst(first, w waitqueue.Waiter) string {
	if first.Priority > w.Priority && first.EnqueuedAt.After(w.EnqueuedAt) {
		return fmt.Sprintf("came %s later with priority %d, yours is %d", round(first.EnqueuedAt.Sub(w.EnqueuedAt)), first.Priority, w.Priority)
	}
	return fmt.Sprintf("came %s earlier", round(w.EnqueuedAt.Sub(first.EnqueuedAt)))
}

// WaiterQuery selects requests. Zero fields select everything that waits.
type WaiterQuery struct {
	Scope string
	Node  string
	Ended bool
	Limit int // 0: 1000; at most 10000
}

// Waiters lists requests in the queues, in the order in which they are served;
// with a scope, each has its position.
func (c *Coordinator) Waiters(ctx context.Context, p access.Person, q WaiterQuery) ([]Place, error) {
	s, err := listed(p, q.Scope, q.Node)
	if err != nil {
		return nil, err
	}
	limit := atMost(q.Limit)
	var out []Place
	for _, tenant := range tenantsOf(p, s) {
		found, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Tenant: tenant, Scope: s, Node: q.Node, Ended: q.Ended, Limit: limit})
		if err != nil {
			return nil, err
		}
		for _, w := range found {
			place := Place{Waiter: w}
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
	waiting, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: x.Scope, Limit: mostAhead})
	for i, w := range waiting[:min(len(waiting), shownQueue)] {
		x.Queue = append(x.Queue, Place{Waiter: w, Position: i + 1})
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

// breakRings ends the waiting of the youngest of a ring. Submitting refuses rings;
// two requests that closed one in the same moment, on two replicas, are found
// here (DESIGN 3, Request 5).
func (c *Coordinator) breakRings(ctx context.Context) error {
	waiting, kin, err := c.cfg.Store.Ring(ctx)
	if err != nil {
		return fmt.Errorf("look for rings of waiters: %w", err)
	}
	ring := waitqueue.Ring(waiting, kin, func(s scope.Scope) int { return c.cfg.Policies.Find(s).Policy.Slots() }, "")
	if len(ring) == 0 {
		return nil
	}
	youngest := slices.MaxFunc(slices.DeleteFunc(waiting, func(w waitqueue.Waiter) bool { return !slices.Contains(ring, w.Party()) }),
		func(a, b waitqueue.Waiter) int { return a.EnqueuedAt.Compare(b.EnqueuedAt) })
	detail := "each of these waits for the next: " + strings.Join(append(ring, ring[0]), " -> ")
	c.cfg.Log.Warn("deadlock between waiters: the youngest request is refused", zap.String("request", youngest.ID),
		zap.String("node", youngest.Node), zap.Strings("ring", ring))
	_, err = c.cfg.Engine.Do(ctx, fold.Command{Action: fold.Refuse(youngest, lease.Deadlock, detail)})
	return err
}

// waited is how long a request was in the queues.
func waited(w waitqueue.Waiter) time.Duration { return max(w.EndedAt.Sub(w.EnqueuedAt), 0) }
