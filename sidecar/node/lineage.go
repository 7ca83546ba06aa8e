package node

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// The authority refuses a request for what its lineage holds as a self-deadlock. This file lets a request
// wait instead, where this node knows that the other hold does not wait for it.

// waitForOwnLineage reports whether r cannot be sent now, because of its lineage on this node. It marks
// r if that has to be sent as an heir, which the authority queues behind its own lineage.
func (n *sharing) waitForOwnLineage(r *request) bool {
	for _, h := range r.sent {
		if n.waitForRelatedHold(r, h) {
			return true
		}
	}
	return false
}

// waitForRelatedHold is waitForOwnLineage for the scope of h. If it reports true, r waits or has failed.
func (n *sharing) waitForRelatedHold(r *request, h *hold) bool {
	if ending := n.findEndingHold(h); ending != nil {
		n.awaitRelease(r, ending)
		return true
	}
	if earlier := n.findEarlierRequest(h); earlier != nil {
		if !n.couldHideDeadlock(r, earlier) {
			n.awaitGrantOf(r, earlier)
			return true
		}
		n.turns.sendUntilOpened(r, earlier)
	}
	peer := n.findPeerHold(h)
	if peer == nil {
		return false
	}
	if r.Wait > 0 {
		r.asHeir = true
		return false
	}
	n.requests.failAsBusy(r, "another job with the same lineage holds it", n.summarizeHold(peer))
	return true
}

// findEndingHold finds a hold whose lease belongs to the lineage of h, or to one that contains it, and whose
// own holder has ended. Its calls settle, a reset hook runs, or a nested hold has outlived that holder.
func (n *sharing) findEndingHold(h *hold) *hold {
	isWhole := func(other *hold) bool {
		return other.stage.isHeld() && lease.PartOf(h.request.Lineage, other.request.Lineage)
	}
	return n.findRelatedHold(h, func(other *hold) bool {
		if other.stage.isUnopened() || other.reliance == orphaned {
			return false
		}
		if !lease.PartOf(h.request.Lineage, other.options.Lineage) {
			return false
		}
		return !slices.ContainsFunc(n.holds.byLease[other.lease], isWhole)
	})
}

func (n *sharing) awaitRelease(r *request, ending *hold) {
	const why = "another run of the same operation is releasing it"
	authorityIsSilent := !n.session.connected || n.hasPassed(n.trust.Deadline)
	switch {
	case ending.stage.isHeld():
		n.turns.awaitTurn(r, ending)
	case r.Wait > 0:
		n.turns.waitForHold(r, ending, why)
	case authorityIsSilent: // the release lasts as long as the outage, and a caller must not skip that as busy
		detail := why + ", and the authority does not respond; check `forgeyard sidecar status`"
		n.requests.failRequest(r, ownership.AuthorityUnreachable, detail, nil)
	default:
		n.requests.failAsBusy(r, why, n.summarizeHold(ending))
	}
}

// awaitGrantOf tries r again after a pause. Its caller is told what the earlier request waits for.
func (n *sharing) awaitGrantOf(r *request, earlier *hold) {
	n.requests.retryAfter(r, minRetryDelay)
	r.behindQueued = earlier.request.queueState == queued
	if r.behindQueued {
		n.requests.markBusy(r, earlier.term.Successor, earlier.term.Detail, nil)
	}
}

// couldHideDeadlock reports whether the authority has to see that r waits for the request around it: a
// part of the operation between the two holds a scope, for which that request may be waiting.
func (n *sharing) couldHideDeadlock(r *request, earlier *hold) bool {
	if earlier.term.State != ownership.Waiting || !r.isInside(earlier) {
		return false
	}
	for _, h := range n.holds.byKey {
		if !h.stage.isHeld() {
			continue
		}
		holder := h.options.Lineage
		if lease.PartOf(r.Lineage, holder) && !lease.PartOf(earlier.request.Lineage, holder) {
			return true
		}
	}
	return false
}

// findEarlierRequest finds a request whose grant has to come first. Either h would share it, or the two have
// one lineage, and the authority would refuse that request if h were granted before it.
func (n *sharing) findEarlierRequest(h *hold) *hold {
	r := h.request
	return n.findRelatedHold(h, func(other *hold) bool {
		o := other.request
		if !other.stage.isUnopened() || o.Heir {
			return false
		}
		encloses := other.number < h.number && r.isInside(other)
		competes := r.isPeerOf(other) && !other.isGranted() && !o.asHeir
		canWaitForIt := r.Wait > 0 || o.queueState == unqueued
		return (encloses || competes) && canWaitForIt
	})
}

// findPeerHold finds a hold that has or has requested a lease with the lineage of h, and excludes h.
// There is none for a nested request: that would wait for the hold around it.
func (n *sharing) findPeerHold(h *hold) *hold {
	r := h.request
	encloses := func(other *hold) bool { return other.stage.isHeld() && r.isInside(other) }
	if n.findRelatedHold(h, encloses) != nil {
		return nil
	}
	return n.findRelatedHold(h, func(other *hold) bool {
		if !r.isPeerOf(other) || other.reliance == orphaned {
			return false
		}
		return other.term.Grant.HasUnit() && (r.Wait > 0 || other.isGranted())
	})
}

// isPeerOf reports whether the lease of other has the lineage of r.
func (r *request) isPeerOf(other *hold) bool {
	return r.Lineage != "" && other.options.Lineage == r.Lineage
}

// isParkedBehindPeer reports whether the authority has parked r only until its lineage releases the scope.
// That is the one cause without a reason.
func (r *request) isParkedBehindPeer(s *QueueStatus) bool {
	if !r.asHeir || s.ParkedFor != lease.NoReason {
		return false
	}
	return !lease.Answer{Reason: s.parkReason()}.Closed()
}
