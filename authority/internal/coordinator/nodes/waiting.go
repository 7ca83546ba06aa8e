package nodes

import (
	"cmp"
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// shownAhead is how many of the requests that go first are named.
const shownAhead = 3

// Waiting returns the queue position of a request of the node's session (FC-85).
func (c *Coordinator) Waiting(ctx context.Context, caller Caller, session, request string) (coordinator.Place, error) {
	if err := input.CheckULID("request", request); err != nil {
		return coordinator.Place{}, err
	}
	found, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{IDs: []string{request}, Ended: true, Limit: 1})
	if err != nil {
		return coordinator.Place{}, err
	}
	if len(found) == 0 || found[0].Session != session || found[0].Node != caller.Node {
		return coordinator.Place{}, fmt.Errorf("request %s: %w", request, coordinator.ErrNotFound)
	}
	return c.findQueuePosition(ctx, c.parkIfDomainBarred(ctx, found[0]))
}

// parkIfDomainBarred shows a request as parked while its domain grants nothing. That is not stored, because a
// sidecar gives up a request that its set lists as parked. If a scope has moved to another site, it
// has the queue served, which rejects the request: no release may come that would do so.
func (c *Coordinator) parkIfDomainBarred(ctx context.Context, w waitqueue.Waiter) waitqueue.Waiter {
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	for _, a := range w.Asks {
		barred := f.Barred(a.Scope.String(), w.Request(a).Finishing || w.Purpose != lease.Work)
		if barred == nil || w.State != waitqueue.Waiting || w.AsksForDevices() && barred.Reason == lease.OtherSite { // its devices can be here
			continue
		}
		if barred.Reason == lease.OtherSite {
			c.core.SettleLater(ctx, w.Scopes())
			return w
		}
		w = w.Park(a.Scope, barred.Detail)
		w.ParkedFor = barred.Reason
	}
	return w
}

// findQueuePosition finds the queue that keeps w waiting for longest.
func (c *Coordinator) findQueuePosition(ctx context.Context, w waitqueue.Waiter) (coordinator.Place, error) {
	p := coordinator.Place{Waiter: w}
	if w.State != waitqueue.Waiting {
		return p, nil
	}
	for _, a := range w.Asks {
		ahead, nearest, err := c.cfg.Store.Ahead(ctx, a.Scope, w.Key(), coordinator.MostAhead, shownAhead)
		if err != nil {
			return p, err
		}
		if ahead+1 <= p.Position {
			continue
		}
		p.Position, p.Ahead = ahead+1, nil
		for _, first := range nearest {
			why := explainServedFirst(first, w)
			if first.IsSet() && !w.IsSet() && !first.LetsPass(a.Scope, c.cfg.Engine.StoreNow()) {
				why += ", for a set; see the policy key pass_for"
			}
			p.Ahead = append(p.Ahead, coordinator.Ahead{Waiter: first, Scope: a.Scope, Why: why})
		}
	}
	return p, c.addHolderInfo(ctx, &p)
}

// addHolderInfo sets in p the holder of the first scope that is held, and how long that usually takes.
func (c *Coordinator) addHolderInfo(ctx context.Context, p *coordinator.Place) error {
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	for _, a := range p.Waiter.Asks {
		view, err := c.cfg.Store.Scope(ctx, a.Scope)
		if err != nil {
			return err
		}
		for _, l := range view.Leases {
			if l.Units() > 0 && !l.KeptFor(p.Waiter.Lineage) {
				p.HeldBy = f.Summarize(l, view.Sessions[l.Session])
				if l.IsKeep() { // how long jobs take says nothing about it
					return nil
				}
				p.Usual, err = c.usualDurations.medianHoldTime(ctx, c.cfg.Store, &l, len(view.Leases), f.Now)
				return err
			}
		}
	}
	return nil
}

// explainServedFirst says why one is served before another one that waits.
func explainServedFirst(first, w waitqueue.Waiter) string {
	if first.Continues && !w.Continues {
		return "a scope was kept for its pipeline"
	}
	if first.Finishing && !w.Finishing {
		return "a handover waits for its operation"
	}
	if first.Priority > w.Priority && first.EnqueuedAt.After(w.EnqueuedAt) {
		return fmt.Sprintf("came %s later with priority %d, yours is %d", coordinator.RoundForDisplay(first.EnqueuedAt.Sub(w.EnqueuedAt)), first.Priority, w.Priority)
	}
	if first.EnqueuedAt.After(w.EnqueuedAt) && !first.PlacedAt.IsZero() {
		if first.Placed().Before(cmp.Or(first.AskedAt, first.EnqueuedAt)) && first.Replaceable {
			return "has the place of an earlier request that it replaced"
		}
		return "asked earlier, and was sent again"
	}
	return fmt.Sprintf("came %s earlier", coordinator.RoundForDisplay(w.EnqueuedAt.Sub(first.EnqueuedAt)))
}
