package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// This file judges the queues of kept scopes. It knows the requests that have been written since the last data
// loss or recovery.

// ClaimsPosition notes that these leases are requested with a priority or an earlier wait.
func (j *Judge) ClaimsPosition(leases []string) {
	j.changeRequests(leases, func(r *request) { r.claimsPosition = true })
}

// checkQueues judges a transaction that has made these grants, and has written these requests.
func (j *Judge) checkQueues(granted []lease.Lease, written []waitqueue.Waiter) {
	for i := range granted {
		j.checkOrderInPipeline(&granted[i], written)
	}
	for _, w := range written {
		j.waiting = slices.DeleteFunc(j.waiting, func(old *waitqueue.Waiter) bool { return old.ID == w.ID })
		if w.State == waitqueue.Waiting {
			j.waiting = append(j.waiting, new(w))
		}
	}
	if len(written) == 0 && !slices.ContainsFunc(granted, lease.Lease.IsKeep) {
		return
	}
	for _, w := range j.waiting {
		if w.Options.Shared {
			j.checkSharedWaiter(w)
		}
	}
}

// checkOrderInPipeline judges I9 for a shared lease beside a keep: it passes no earlier job of its pipeline.
func (j *Judge) checkOrderInPipeline(l *lease.Lease, written []waitqueue.Waiter) {
	r := j.requests[l.ID]
	if !r.isShared || !r.ifKept || r.claimsPosition {
		return
	}
	keep := j.ledgerOf(l.Scope).findHeldKeep()
	if keep == nil {
		return
	}
	arrivedAt := l.AcquiredAt
	for _, w := range written {
		if !slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return a.Lease == l.ID }) {
			continue
		}
		if w.Priority > 0 { // an operator has moved it
			return
		}
		arrivedAt = w.EnqueuedAt
	}
	for _, w := range j.waiting {
		isRewritten := slices.ContainsFunc(written, func(other waitqueue.Waiter) bool { return other.ID == w.ID })
		keepsItsTurn := !isRewritten && w.Parked == "" && w.PassUntil(l.Scope).IsZero()
		isOfPipeline := keep.lease.KeptFor(w.Lineage) && slices.Contains(w.Scopes(), l.Scope)
		if keepsItsTurn && isOfPipeline && w.EnqueuedAt.Before(arrivedAt) {
			j.Break("order", "%s passes %s, an earlier job of its pipeline", l.Holder.ID, w.Holder.ID)
		}
	}
}

// checkSharedWaiter judges a shared request that waits for a kept scope. One of the keep's pipeline goes before
// the other pipelines. A set of another pipeline holds up nobody.
func (j *Judge) checkSharedWaiter(w *waitqueue.Waiter) {
	for _, a := range w.ScopeRequests {
		keep := j.ledgerOf(a.Scope).findHeldKeep()
		switch {
		case keep == nil:
		case keep.lease.KeptFor(w.Lineage):
			j.checkBeforeOtherPipelines(w, keep)
		case !w.IsSet() || w.IfKept || w.Continues: // such a set is refused when its turn comes
		case w.Parked == "":
			j.Break("order", "%s waits for %s, a keep, and holds up its other scopes", w.Holder.ID, keep)
		default:
			j.notes.Count(story.SetParkedByKeep)
		}
	}
}

func (j *Judge) checkBeforeOtherPipelines(w *waitqueue.Waiter, keep *Grant) {
	for _, other := range j.waiting {
		holdsItsTurn := !other.Continues || other.Parked == "" // the next job of another keep stays ahead, but is parked
		isRival := holdsItsTurn && !keep.lease.KeptFor(other.Lineage) && slices.Contains(other.Scopes(), keep.Scope())
		if isRival && other.Key().Compare(w.Key()) < 0 {
			j.Break("order", "%s waits behind %s, although %s is a keep of its pipeline", w.Holder.ID, other.Holder.ID, keep)
		}
	}
}

// findHeldKeep returns a keep of the scope that has not ended, or nil.
func (of *ledger) findHeldKeep() *Grant {
	for _, g := range of.held {
		if g.lease.IsKeep() && !g.ended {
			return g
		}
	}
	return nil
}
