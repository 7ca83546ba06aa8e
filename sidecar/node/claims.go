package node

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// claims leads a grant to an open gate: it is stored, claimed unless it is live, and confirmed
// (DESIGN 3, Session 6).
type claims struct {
	*Node
	unopened holdSet // claimed, and waiting for a confirmation
}

// handleAcquired handles a response that grants a whole request.
func (n *claims) handleAcquired(a *lease.Answer) {
	leases := append([]lease.Lease{*a.Lease}, a.More...)
	receipts := append([]epoch.Receipt{a.Receipt}, a.Receipts...)
	for i := range leases {
		l := &leases[i]
		if i < len(receipts) {
			n.keepReceipt(l, receipts[i])
		}
		if h := n.holds.findInStage(l.ID, asked); h != nil {
			// A set that is newer than the response may have lacked the lease. And only a claim or a set
			// says how long a lease with a limit lasts.
			if l.State == lease.Live && n.versions.Applied.Before(a.Version) && l.MaxUntil.IsZero() {
				h.live = &liveGrant{policy: h.request.policyOfLiveGrant(l)}
			}
			n.recordGrant(h, l, a.Version, a.Detail)
		}
		l.State = lease.Granted // nothing has run under it, if it is a stray one
		n.strays.releaseIfStray(l)
	}
	n.versions.applyResponseVersion(a)
}

// keepReceipt stores a receipt, and lets the holds of l reclaim it if a failover loses its grant.
func (n *claims) keepReceipt(l *lease.Lease, seal epoch.Receipt) {
	if len(seal) == 0 {
		return
	}
	n.records.putReceipt(*l, seal)
	for _, h := range n.holds.byLease[l.ID] {
		isNewer := h.sealed == nil || h.sealed.Lease.Epoch < l.Epoch
		if !h.shared && isNewer {
			h.sealed = &SealedGrant{Lease: *l, Receipt: seal, Reservation: h.wanted.Reservation}
		}
	}
}

// recordGrant records a grant when the node first learns of it, from a response or from a set.
func (n *claims) recordGrant(h *hold, l *lease.Lease, v lease.SetVersion, limitedBy string) {
	if h.stage != asked {
		return
	}
	r, t := h.request, &h.term
	r.isResumed = false
	h.setStage(offered)
	n.bindDevice(h, l.Scope)
	h.version = v
	h.since = l.AcquiredAt
	h.limitedBy = limitedBy
	h.options.Protected = !l.Supersedable
	t.Lease = l.ID
	t.Epoch = l.Epoch
	t.Confirm = l.Confirm
	t.Grant = ownership.GrantOf(*l)
	t.Place = nil
	t.Successor = nil
	t.StoreFailure = ""
	n.holds.setState(h, ownership.Acquiring, ownership.NoReason, limitedBy)
	n.limits.markLimitPending(h, l)
	// The grant came in time, so the claim may take a little longer than the wait.
	waitEnd := n.timers.dueAt(r.holds[0], waitTimeout)
	n.timers.set(r.holds[0], waitTimeout, max(waitEnd, n.fromNow(responseTimeout)))
	if !r.hasUngrantedHold() {
		n.queue.markDequeued(r)
	}
	if !r.Claims || r.callerClaimed { // otherwise wait for its Claim: a paused caller would block the scope (FC-15)
		n.storeHold(h)
	} else if l.State == lease.Live { // the authority does not take it back
		timeToClaim := max(l.ClaimBy.Sub(l.AcquiredAt), minRetryDelay)
		n.timers.set(h, offerTimeout, n.fromNow(timeToClaim))
	}
}

// bindDevice sets the scope of a hold that asks for any device. That is the device which the authority has
// chosen, or the scope of the device queue again when the grant is discarded.
func (n *claims) bindDevice(h *hold, s scope.Scope) {
	if h.wanted.Labels != "" {
		n.sharing.unindexHold(h)
		h.wanted.Scope, h.term.Scope = s, s
		n.sharing.indexHold(h)
	}
}

// onOfferTimeout releases a live grant whose caller is paused, as if its claim had timed out.
func (n *claims) onOfferTimeout(h *hold) {
	if h.stage == offered {
		n.losses.retryOrFailUnclaimed(h.request, "the grant was not claimed in time", nil)
	}
}

// acceptOffer handles the caller's Claim, which shows that it is running and will use the grant.
func (n *claims) acceptOffer(named *hold) {
	n.clients.recordKeepAlive(clientID{named.request.UID, named.request.Binding.Client})
	for _, h := range named.request.sent {
		if h.stage == offered {
			h.request.callerClaimed = true
			n.storeHold(h)
		}
	}
}

func (n *claims) storeHold(h *hold) {
	h.setStage(storing)
	n.proofs.reviewJob(h.request)
	claim := continuation{then: thenClaim, lease: h.lease}
	if h.isUse() { // its delegation does not outlast a reboot
		n.records.appendAndContinue(claim, h.toRecord())
		return
	}
	n.records.appendAndContinue(claim, h.toRecord(), n.accounts.startCover(h))
	if !h.isCoverEnough() {
		n.work.Write.Sync = true
	}
}

func (n *claims) onHoldStored(id string, err error) {
	h := n.holds.findInStage(id, storing)
	if h == nil {
		return
	}
	switch {
	case err != nil:
		n.requests.failRequest(h.request, ownership.Refused, n.records.writeError, nil)
	case h.live != nil:
		n.openLiveGrant(h)
	default:
		h.setStage(claiming)
		n.sendClaim(h)
	}
}

// openLiveGrant opens a lease that was granted live, under the current trust of the session. That
// trust dates from before the grant, or from sets that list the lease. Whatever ends the lease
// later waits at least that long, or for this node's confirmation.
func (n *claims) openLiveGrant(h *hold) {
	n.markClaimed(h)
	n.suspension.notePolicy(h, h.live.policy)
	if !n.trust.mayStartWork() || n.limits.pending[h] {
		n.heartbeat.sendSoon()
		return
	}
	h.setStage(ready)
	n.tryOpenGates(h)
}

func (n *claims) sendClaim(h *hold) { n.session.sendCommand(Command{Claim: new(h.leaseRef())}) }

func (n *claims) handleClaimReply(r *Reply) {
	a := &r.Answer
	ref := *r.To.Command.Claim
	if r.Err == nil && a.Code == lease.Claimed && a.Lease != nil {
		n.keepReceipt(a.Lease, a.Receipt) // a request that has waited has none yet
	}
	h := n.holds.findInStage(ref.Lease, claiming)
	if h == nil {
		return
	}
	switch {
	case r.Err != nil:
		n.addReport(Report{What: ClaimFailed, Lease: ref, Detail: r.Err.Error()})
		n.sets.requestFetch()
	case a.Code == lease.Claimed:
		n.markClaimed(h)
		if a.Lease != nil {
			n.suspension.notePolicy(h, a.Lease.OnUncleanEnd)
		}
		n.applyClaimConfirmation(h, a, newConfirmation(r.To, a.Version, a.Remaining))
	case a.Code == lease.Lost: // the set says why
		n.sets.requestFetch()
	default: // the session has to be renewed first
		n.heartbeat.sendSoon()
		n.timers.set(h, retryClaim, n.fromNow(minRetryDelay))
	}
}

// markClaimed notes that the authority has the claim.
func (n *claims) markClaimed(h *hold) {
	h.setStage(claimed)
	n.timers.cancel(h, retryClaim)
	n.unopened[h] = true
}

// applyClaimConfirmation applies the duration in the response to a claim. A replayed response has
// no duration, so it opens no gate (FC-92).
func (n *claims) applyClaimConfirmation(h *hold, a *lease.Answer, p confirmation) {
	n.limits.setProvisionalLimit(h, a.Lease, p)
	if !n.trust.isFresh(p) {
		n.heartbeat.sendSoon()
		return
	}
	h.setStage(ready)
	if !n.trust.isCertain() { // otherwise it adds nothing to the last heartbeat
		n.trust.extendTrust(p)
	}
	n.tryOpenGates(h)
}

// openConfirmedHolds opens what has waited for a confirmation of the session.
func (n *claims) openConfirmedHolds() {
	for _, h := range n.unopened.oldestFirst() {
		if h.stage == claimed && !n.limits.pending[h] {
			h.setStage(ready)
		}
		if n.limits.isReached(h) { // the authority may count longer, if its clock was set back
			n.sets.fetchAfterHeartbeat()
		}
		n.tryOpenGates(h)
	}
}

// tryOpenGates opens the request of h if all of it is ready. If one gate opened before the others, the end
// of another grant would give back a lease that is in use (I8).
func (n *claims) tryOpenGates(h *hold) {
	isNotReady := func(h *hold) bool {
		return h.stage != ready || n.limits.isReached(h) || n.survivors.isPortInUse(h)
	}
	if h.stage == ready && n.trust.mayStartWork() && !slices.ContainsFunc(h.request.sent, isNotReady) {
		n.openGates(h.request)
	}
}

// openGates opens the gates of a request. If a lease that it was to share has ended or is in use,
// the whole request is retried.
func (n *claims) openGates(r *request) {
	cannotShare := func(h *hold) bool { return h.stage == asked && n.sharing.findShareableHold(h) == nil }
	if slices.ContainsFunc(r.holds, cannotShare) {
		n.requests.retryAfter(r, 0)
		return
	}
	n.requests.stopWaiting(r)
	for _, h := range r.holds {
		if h.stage == asked {
			n.sharing.shareLease(h, n.sharing.findShareableHold(h))
			continue
		}
		h.setStage(open)
		h.reliance = renewed
		n.stopClaiming(h)
		n.limits.setLimitTimer(h)
		n.holds.setState(h, ownership.Owned, ownership.NoReason, h.term.Detail)
		n.turns.onHoldOpened(h)
	}
	n.ties.tieRequest(r)
	n.jobs.onHoldsOpened(r)
	n.callers.startDetachTimer(r)
}

// releaseUnusedGrant releases a grant under which nothing has run.
func (n *claims) releaseUnusedGrant(h *hold, why lease.EndReason) {
	l := lease.Lease{ID: h.term.Lease, Scope: h.term.Scope, Epoch: h.term.Epoch, State: lease.Granted, EndReason: why}
	isUse := h.isUse()
	n.discardGrant(h)
	if l.ID != "" && !isUse {
		n.strays.releaseIfStray(&l)
	}
}

// discardGrant forgets an unused grant without releasing it.
func (n *claims) discardGrant(h *hold) {
	n.bindDevice(h, h.request.Scope)
	n.holds.unassignLease(h)
	if h.stage == asked {
		return
	}
	h.setStage(asked)
	t := h.term
	h.term = ownership.Term{Key: t.Key, Scope: t.Scope, Holder: t.Holder, UID: t.UID, Purpose: t.Purpose, Trace: t.Trace, State: t.State}
}

func (n *claims) stopClaiming(h *hold) {
	delete(n.unopened, h)
	n.timers.cancel(h, retryClaim, offerTimeout)
}

// An acquire can take one round trip. The node stores the covers of a request before it sends it. So
// the next process could account for its leases, and the authority may grant them without a claim
// (DESIGN 3, Session 6).

// coverState says whether the covers of an attempt are on disk.
type coverState uint8

const (
	noCovers coverState = iota
	storingCovers
	coversStored
)

// mayBeGrantedLive reports whether covers are worth a sync. A request for a device nearly always needs a claim,
// because of its reset. And a caller may be paused by now if its request has waited on this node (FC-15).
func (n *requests) mayBeGrantedLive(r *request) bool {
	needsClaim := func(h *hold) bool { return h.wanted.Scope.Kind() == scope.Device || h.wanted.Reservation != "" }
	isFresh := !n.hasPassed(r.startedAt.Add(autoClaimWindow))
	return r.isForWork() && isFresh && !slices.ContainsFunc(r.sent, needsClaim)
}

func (r *request) isForWork() bool { return cmp.Or(r.Purpose, lease.Work) == lease.Work }

func (n *requests) storeCovers(r *request) {
	r.covers = storingCovers
	stored := continuation{then: thenAcquire, request: r.id}
	for _, h := range r.sent {
		cover := n.accounts.startCover(h)
		cover.IsJob = r.isProgramJob() && !r.Options.Shared // a power cut may leave only this, after the job has started
		n.records.addChanges(cover)
		stored.covered = append(stored.covered, h.lease)
	}
	n.records.writeAndContinue(stored)
}

// onCoversStored sends the attempt, unless it has ended meanwhile. After a failed write its grant needs a claim.
func (n *requests) onCoversStored(stored continuation, err error) {
	r := n.byID[stored.request]
	switch {
	case r == nil:
		n.accounts.forgetLeases(stored.covered)
		return
	case err != nil:
		n.accounts.forgetLeases(stored.covered)
		r.covers = noCovers
	default:
		r.covers = coversStored
	}
	n.sendAttempt(r)
}

// forgetCovers deletes the covers of an attempt that was not granted at once. r is nil if it has ended. A grant
// from a queue can arrive before that response, and its cover has an epoch then.
func (n *requests) forgetCovers(r *request, c *AcquireCommand) {
	if r != nil {
		r.covers = noCovers
	}
	for _, a := range c.LeaseRequests {
		cover, exists := n.accounts.covers[a.Lease]
		if exists && cover.Epoch == 0 {
			n.accounts.forgetLease(a.Lease)
		}
	}
}

// isCoverEnough reports whether the gate of h may open before its record is durable. A reboot ends the lease, and
// its cover lets the node account for it. But only the record names a command, a detached job or a command id.
func (h *hold) isCoverEnough() bool {
	r := h.request
	mattersAfterReboot := r.Binding.Work != "" || r.isDetached() || r.CommandID != ""
	return h.live != nil && r.covers == coversStored && !mattersAfterReboot
}

// policyOfLiveGrant returns what follows an unclean end of a lease that needs no claim, or "" if that is unknown.
// The authority names it in the response to a covered request. Any other grant is live only under free.
func (r *request) policyOfLiveGrant(l *lease.Lease) lease.OnUncleanEnd {
	if r.covers == coversStored {
		return l.OnUncleanEnd
	}
	return lease.FreeAfter
}
