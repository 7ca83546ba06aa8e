package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// returnTimeout is how long after its registration a process keeps the requests of the previous one for their
// callers. The clients look for a sidecar five times in a second.
const returnTimeout = 5 * time.Second

// formerRequests keeps what the previous process has waited for. A caller that names its former request, or repeats
// its command id, resumes it: with its queue position, and with a grant that has come meanwhile (DESIGN 3, Request 2).
type formerRequests struct {
	*Node
	byID      map[string]WaitingRecord
	byCommand map[string]string // the ids of those that have a command id
	leases    map[string]bool   // those that the requests of byID ask for
}

func (n *formerRequests) restoreRecords(records []WaitingRecord) {
	for _, w := range records {
		n.byID[w.Request] = w
		if w.CommandID != "" {
			n.byCommand[w.CommandID] = w.Request
		}
		for _, id := range w.Leases {
			n.leases[id] = true
		}
	}
}

// describeForResume adds to w what the next process needs to resume r.
func (r *request) describeForResume(w WaitingRecord) WaitingRecord {
	w.Asked = r.resumeDigest()
	w.CommandID = r.CommandID
	w.Holder = r.Holder
	w.Lineage = r.Lineage
	w.AsHeir = r.asHeir
	for _, h := range r.sent {
		w.Leases = append(w.Leases, h.lease)
	}
	return w
}

// resumeDigest is equal for two requests if the same user asks for the same.
func (r *request) resumeDigest() string { return fmt.Sprint(r.UID, " ", r.digest()) }

// awaitCallers follows the first registration.
func (n *formerRequests) awaitCallers() {
	for _, w := range n.listRecords() {
		if w.Asked == "" { // its caller had left. Data 0.5: it stores no digest
			n.cancelRequest(w)
		}
	}
	if len(n.byID) > 0 {
		n.timers.set(nil, cancelFormer, n.fromNow(returnTimeout))
	}
}

func (n *formerRequests) listRecords() []WaitingRecord {
	var records []WaitingRecord
	for _, id := range slices.Sorted(maps.Keys(n.byID)) {
		records = append(records, n.byID[id])
	}
	return records
}

// cancelAll gives up the requests whose callers have not come back.
func (n *formerRequests) cancelAll() {
	for _, w := range n.listRecords() {
		n.cancelRequest(w)
	}
}

func (n *formerRequests) cancelRequest(w WaitingRecord) {
	n.forgetRecord(w)
	n.queue.sendCancel(w)
}

func (n *formerRequests) forgetRecord(w WaitingRecord) {
	delete(n.byID, w.Request)
	delete(n.byCommand, w.CommandID)
	for _, id := range w.Leases {
		delete(n.leases, id)
	}
}

// findRecord finds the request that r repeats, if that has asked for the same. With a command id the holder may
// differ, because its default names the calling process.
func (n *formerRequests) findRecord(r *request) (WaitingRecord, bool) {
	w, isKnown := n.byID[cmp.Or(r.FormerRequest, n.byCommand[r.CommandID])]
	if !isKnown {
		return w, false
	}
	isSameCommand := r.CommandID != "" && r.CommandID == w.CommandID
	isSameCaller := isSameCommand || r.Holder == w.Holder
	return w, isSameCaller && w.Asked == r.resumeDigest() && r.hasLineage(w.Lineage)
}

// restoreDefaults gives a new request what was chosen for it before the restart.
func (n *formerRequests) restoreDefaults(r *request) {
	if w, found := n.findRecord(r); found {
		r.FormerRequest = w.Request
		r.Holder = w.Holder
		r.Lineage = w.Lineage
	}
}

// tryResume makes the former request the present attempt of r. It reports false if r has to be sent.
func (n *formerRequests) tryResume(r *request) bool {
	w, found := n.findRecord(r)
	if !found {
		return false
	}
	hasHold := func(id string) bool { return len(n.holds.byLease[id]) > 0 }
	if !slices.Equal(w.Scopes, r.sentScopes()) || slices.ContainsFunc(w.Leases, hasHold) {
		n.cancelRequest(w)
		return false
	}
	n.forgetRecord(w)
	r.id = w.Request
	r.asHeir = w.AsHeir
	r.wasSent = true
	r.isResumed = true
	r.queueState = queued
	n.requests.byID[r.id] = r
	for i, h := range r.sent {
		n.holds.assignLease(h, grant{lease: w.Leases[i], options: h.requestedOptions()})
	}
	n.requests.markBusy(r, nil, "", &ownership.Place{Request: r.id})
	n.turns.onRequestQueued(r)
	n.queue.startPolling(r)
	n.sets.requestFetch() // it may have been granted, or have left its queues
	return true
}

// waitForFormerPeer reports whether r waits for a former request of its lineage, until that is resumed or cancelled.
// If r were sent first, it would take the turn of that request, or be refused as a deadlock with its grant.
func (n *formerRequests) waitForFormerPeer(r *request) bool {
	_, hasRecord := n.findRecord(r)
	mayWait := r.Wait > 0 && !r.Heir
	if hasRecord || !mayWait || !n.hasPeerRecord(r) {
		return false
	}
	n.requests.retryAfter(r, minRetryDelay)
	r.behindQueued = true
	n.requests.markBusy(r, nil, "another job with the same lineage has asked for it before the sidecar was restarted", nil)
	return true
}

// hasPeerRecord reports whether a former request asks for a scope of r, in a lineage that r is a part of.
func (n *formerRequests) hasPeerRecord(r *request) bool {
	for _, w := range n.byID {
		isWanted := func(h *hold) bool { return h.wanted.Labels == "" && slices.Contains(w.Scopes, h.wanted.Scope) }
		if lease.PartOf(r.Lineage, w.Lineage) && slices.ContainsFunc(r.sent, isWanted) {
			return true
		}
	}
	return false
}

// isOwnGrant reports whether a refusal names a lease of this node that nobody holds, and that no other holder is
// about to get. The node gives it back, or it expires with a former session.
func (n *formerRequests) isOwnGrant(r *request, a *lease.Answer) bool {
	if a.Reason != lease.SelfDeadlock || a.Holder == nil {
		return false
	}
	holds := n.holds.byLease[a.Holder.Lease]
	isHeld := func(h *hold) bool { return h.stage.isHeld() }
	if a.Holder.Node != n.cfg.Node || slices.ContainsFunc(holds, isHeld) {
		return false
	}
	return a.Holder.Holder == r.Holder || len(holds) == 0
}

// mayHaveLeftovers reports whether the authority may still have a former request of r, or its grant. A deadlock
// that it finds then may be none.
func (n *formerRequests) mayHaveLeftovers(r *request) bool {
	if r.FormerRequest == "" {
		return false
	}
	isGivingBack := len(n.queue.cancelling) > 0 || len(n.strays.leases) > 0
	isFetching := n.sets.message != 0 || n.sets.wanted == atOnce
	return len(n.byID) > 0 || isGivingBack || isFetching
}

// retryAfterOwnGrant treats the scope as busy until that grant has ended.
func (n *formerRequests) retryAfterOwnGrant(r *request, a *lease.Answer) {
	const why = "the grant to a former request of this operation is being given back"
	n.requests.retryAfter(r, minRetryDelay+n.randomJitter(maxRetryDelay))
	if r.Wait > responseTimeout {
		n.requests.markBusy(r, a.Holder, why, nil)
	} else { // even a request without a wait gets the time for a release
		n.requests.notifyWaiting(r, a.Holder, why, nil)
	}
}

func (n *formerRequests) onSessionEnded() {
	clear(n.byID)
	clear(n.byCommand)
	clear(n.leases)
}
