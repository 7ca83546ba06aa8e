package node

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// turns lets requests wait on this node for the end of a hold. The holds that are nested side by side in
// one lease have it one at a time, by priority and then by arrival. The authority does not see these waits.
type turns struct {
	*Node
	byOccupant  map[*hold]holdSet         // the first holds of the requests that wait for it
	byEnclosing map[ownership.Key]holdSet // the first holds of the requests inside it that are not granted yet
	unconfirmed holdSet                   // the first holds of the requests that wait for the verdict on a lease
}

func (n *turns) onRequestStarted(r *request) {
	for _, key := range r.enclosing {
		addToSet(n.byEnclosing, key, r.holds[0])
	}
}

func (n *turns) onWaitEnded(r *request) {
	for _, key := range r.enclosing {
		removeFromSet(n.byEnclosing, key, r.holds[0])
	}
}

// awaitTurn makes r wait for a hold that uses the lease, unless its options or a deadlock forbid that.
// Even a request without a wait waits for a hold that has ended, so that a step is not rejected because of
// the step before it.
func (n *turns) awaitTurn(r *request, occupant *hold) {
	const why = "another run of the same operation uses its lease"
	by := n.summarizeHold(occupant)
	switch {
	case occupant.stage.isClosed():
		n.waitForHold(r, occupant, why)
	case r.Mode == lease.ModeRejectNew:
		n.requests.failWithCause(r, lease.GroupBusy, ownership.GroupBusy, scopeIsBusy+reasonSuffix(why), by)
	case r.Mode == lease.ModeCancelPrevious:
		detail := "mode cancel-previous: " + by.Holder.String() +
			" shares the same lease and cannot be replaced; use --mode queue to wait for it"
		n.requests.failWithCause(r, lease.NotSupersedable, ownership.NotSupersedable, detail, by)
	case r.Wait <= 0:
		n.requests.failAsBusy(r, why, by)
	case n.waitsForRequest(occupant, r, holdSet{}):
		detail := "a run inside " + by.Holder.String() + " waits for what the run around this one holds; ask for both scopes in one run"
		n.requests.failWithCause(r, lease.Deadlock, ownership.Deadlock, detail, by)
	default:
		n.waitForHold(r, occupant, why)
	}
}

// waitForHold decides r again when occupant has ended.
func (n *turns) waitForHold(r *request, occupant *hold, why string) {
	n.requests.abortAttempt(r)
	r.occupant = occupant
	addToSet(n.byOccupant, occupant, r.holds[0])
	if r.Wait > 0 {
		n.requests.markBusy(r, n.summarizeHold(occupant), why, nil)
	} else {
		n.requests.notifyWaiting(r, n.summarizeHold(occupant), why, nil)
	}
}

// awaitVerdict makes r wait until the lease of outer is confirmed or has ended. Its own wait does not limit
// that, because r asks for nothing that others hold. The grace of outer does.
func (n *turns) awaitVerdict(r *request, outer *hold) {
	n.requests.abortAttempt(r)
	n.unconfirmed[r.holds[0]] = true
	n.timers.cancel(r.holds[0], waitTimeout)
	detail := "the authority has not confirmed the lease of " + outer.term.Holder.String() + ", which this request shares"
	n.requests.notifyWaiting(r, nil, detail, nil)
}

// onVerdict decides the requests that wait for a verdict again, in this step.
func (n *turns) onVerdict() {
	for h := range n.unconfirmed {
		n.wakeRequest(h)
	}
}

func (n *turns) stopWaitingForHold(r *request) {
	if first := r.holds[0]; n.unconfirmed[first] {
		delete(n.unconfirmed, first)
		n.timers.set(first, waitTimeout, max(r.startedAt.Add(r.Wait), n.fromNow(responseTimeout)))
	}
	removeFromSet(n.byOccupant, r.occupant, r.holds[0])
	r.occupant = nil
}

// wakeWaiters decides the requests that wait for a hold again, in this step.
func (n *turns) wakeWaiters(occupant *hold) {
	for h := range n.byOccupant[occupant] {
		n.wakeRequest(h)
	}
}

// wakeRequest keeps the order of priority. Timers that are due fire by their instant and then by age, so
// each level of priority is one nanosecond earlier.
func (n *turns) wakeRequest(first *hold) {
	n.timers.set(first, retryAcquire, n.fromNow(-time.Duration(first.request.Priority)))
}

// sendUntilOpened notes that r goes to the authority, although it will share the lease of outer.
func (n *turns) sendUntilOpened(r *request, outer *hold) {
	r.nestIn(outer)
	addToSet(n.byEnclosing, outer.term.Key, r.holds[0])
}

// onHoldOpened withdraws the requests inside h that wait at the authority for its scope. They share it now.
func (n *turns) onHoldOpened(h *hold) {
	for _, first := range n.byEnclosing[h.term.Key].oldestFirst() {
		if r := first.request; !r.Heir && slices.Contains(r.sentScopes(), h.term.Scope) {
			n.queue.withdrawRequest(r)
			n.requests.retryAfter(r, 0)
		}
	}
}

// onRequestQueued looks for a deadlock that r has closed by joining a queue of the authority.
func (n *turns) onRequestQueued(r *request) {
	for _, key := range r.enclosing {
		n.wakeWaiters(n.holds.byKey[key])
	}
}

// waitsForRequest reports whether a hold cannot end before r does: it encloses r, or a request inside it
// waits for such a hold.
func (n *turns) waitsForRequest(h *hold, r *request, seen holdSet) bool {
	if r.isInside(h) {
		return true
	}
	if seen[h] {
		return false
	}
	seen[h] = true
	for first := range n.byEnclosing[h.term.Key] {
		inner := first.request
		if n.isQueuedBehind(inner, r) {
			return true
		}
		if inner.occupant != nil && n.waitsForRequest(inner.occupant, r, seen) {
			return true
		}
	}
	return false
}

// isQueuedBehind reports whether waiter is queued for an exclusive scope that a hold around r has.
func (n *turns) isQueuedBehind(waiter, r *request) bool {
	if waiter.queueState != queued {
		return false
	}
	for _, key := range r.enclosing {
		h := n.holds.byKey[key]
		if h == nil || !h.stage.isHeld() {
			continue
		}
		waitsForShared := h.term.Grant.Shared && !waiter.Options.Shared
		excludesWaiter := h.term.Grant.Fence == ownership.FenceToken || waitsForShared
		if excludesWaiter && slices.Contains(waiter.sentScopes(), h.term.Scope) {
			return true
		}
	}
	return false
}

// summarizeHold describes a hold of this node as the authority describes a holder.
func (n *Node) summarizeHold(h *hold) *lease.Summary {
	t := &h.term
	return &lease.Summary{
		Scope:  t.Scope,
		Lease:  t.Lease,
		Holder: t.Holder,
		Node:   n.cfg.Node,
		Epoch:  t.Epoch,
		State:  lease.Live,
		Since:  h.since,
		Alive:  true,
	}
}
