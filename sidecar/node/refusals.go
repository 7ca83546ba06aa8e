package node

import (
	"cmp"
	"errors"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// maxRetryJitter is the most that is added to the time to retry after a quota or a rate.
const maxRetryJitter = 10 * time.Second

// scopeIsBusy begins the detail of a request that was refused only because others use the scope.
const scopeIsBusy = "the scope is busy"

// handleDeclined handles a response that neither grants a request nor queues it.
func (n *requests) handleDeclined(r *request, a *lease.Answer, err error) {
	traits := lease.Reasons()[a.Reason]
	isRecorded := !traits.IsOfSession && !traits.IsUnrecorded
	if err == nil && isRecorded { // the caller can ask the authority about this id
		for _, h := range r.holds {
			h.term.Place = &ownership.Place{Request: r.id}
		}
	}
	malformed, isMalformed := errors.AsType[*MalformedError](err)
	switch {
	case isMalformed:
		n.failWithCause(r, lease.Reason(malformed.Reason), cmp.Or(malformed.Reason, ownership.Refused), malformed.Detail, nil)
	case err != nil || traits.IsOfSession: // until the session is back, or the wait times out
		n.retryAfter(r, minRetryDelay+n.randomJitter(maxRetryDelay))
	case a.Reason == lease.NodeRevoked:
		n.failAsRevoked(r, a.Detail)
	case a.Reason == lease.OtherSite:
		n.failForOtherSite(r, a.Site, a.Detail)
	case n.former.isOwnGrant(r, a):
		n.former.retryAfterOwnGrant(r, a)
	case a.Reason == lease.Deadlock && r.hadLeftovers:
		n.retryAfter(r, minRetryDelay+n.randomJitter(maxRetryDelay))
	case r.waitsToCheck(a):
		n.retryCheck(r, a)
	case a.Reason == lease.Recalling && n.mayWaitForRecall(r): // the scope may be idle
		r.hasRecalled = true
		waited := n.now.Boot.Sub(r.startedAt)
		n.retryAfter(r, a.RetryAfter+min(waited, lease.RecallTimeout)/2)
	case a.Code == lease.Busy && a.Limited():
		n.handleRateLimited(r, a)
	case a.Code == lease.Busy && r.Wait > 0: // by an authority without queues. Jitter spreads its waiters (FC-41)
		pace := min(max(a.RetryAfter, minRetryDelay), maxRetryDelay)
		n.retryAfter(r, pace/2+n.randomJitter(pace))
		r.waitCause = a.Reason
		n.markBusy(r, a.Holder, a.Detail, nil)
	case a.Code == lease.Busy:
		n.failWithoutWait(r, a)
	default:
		n.failWithCause(r, a.Reason, toHoldReason(a.Reason), string(a.Reason)+": "+a.Detail, a.Holder)
	}
}

// mayWaitForRecall reports whether r is retried while a delegation of its scope goes back. It is retried at
// least once, and then until the recall times out.
func (n *requests) mayWaitForRecall(r *request) bool {
	return !r.hasRecalled || !n.hasPassed(r.startedAt.Add(lease.RecallTimeout))
}

// failWithoutWait ends a request that could be granted later, but does not wait.
func (n *requests) failWithoutWait(r *request, a *lease.Answer) {
	cause := cmp.Or(a.Reason, refusal.Busy)
	detail := string(cause) + ": " + a.Detail
	if cause == refusal.Busy || cause == lease.Recalling {
		detail = scopeIsBusy + reasonSuffix(a.Detail)
	}
	why := ownership.Refused
	if a.Holder == nil { // others go first, for example: it is a matter of time
		why = ownership.WaitTimeout
	}
	n.failWithCause(r, cause, why, detail, a.Holder)
}

// failAsBusy ends a request that does not wait, because another hold of this node uses the scope.
func (n *requests) failAsBusy(r *request, detail string, holder *lease.Summary) {
	n.failWithCause(r, refusal.Busy, ownership.Refused, scopeIsBusy+reasonSuffix(detail), holder)
}

// failAllAsRevoked ends every waiting request, because nothing is granted to a revoked node.
func (n *requests) failAllAsRevoked(revocation string) {
	for _, r := range n.listWaiting() {
		if r.isWaiting() { // it may have ended with an earlier one
			n.failAsRevoked(r, revocation)
		}
	}
}

// failAsRevoked ends a request of a revoked node. revocation says who has decided that, and why.
func (n *requests) failAsRevoked(r *request, revocation string) {
	detail := string(lease.NodeRevoked) + ": " + revocation + ". Run the job on another node. " + remedies[lease.NodeRevoked]
	n.failWithCause(r, lease.NodeRevoked, ownership.Refused, detail, nil)
}

// handleRateLimited handles a rejection by a quota or a rate limit. The request is retried after
// the time that the authority gives, or fails if its wait would time out first. The delay grows
// with the time that it has waited, so that many rejected requests put little load on the
// authority.
func (n *requests) handleRateLimited(r *request, a *lease.Answer) {
	detail := a.ReasonAndDetail()
	left := r.startedAt.Add(r.Wait).Sub(n.now.Boot)
	for _, h := range r.holds {
		h.term.RetryAt = n.fromNow(a.RetryAfter)
	}
	if r.waitCause != a.Reason || r.limitDetail == "" {
		r.limitDetail = detail
	}
	r.waitCause = a.Reason
	if a.RetryAfter >= left {
		n.failWithCause(r, a.Reason, ownership.WaitTimeout, detail+"; retry in "+a.RetryAfter.String(), nil)
		return
	}
	spread := min(max(n.now.Boot.Sub(r.startedAt)/2, minRetryDelay), maxRetryJitter)
	spread = min(spread, (left-a.RetryAfter)/2) // the retry must come before the wait times out
	n.retryAfter(r, a.RetryAfter+n.randomJitter(spread))
	n.notifyWaiting(r, nil, r.limitDetail, nil)
}

// onWaitTimeout fails a request with the most specific reason that is known.
func (n *requests) onWaitTimeout(r *request) {
	const stayedBusy = "the scope stayed busy for the whole wait"
	t := &r.holds[0].term
	holder := t.Successor
	noResponse := r.queueState == unqueued && !r.behindQueued && holder == nil
	t.StoreFailure = n.session.currentStoreFailure()
	waitsForAuthority := noResponse || r.hasAnyGrant() || !n.session.connected
	switch {
	case n.session.revocation != "":
		n.failAsRevoked(r, n.session.revocation)
	case r.hasAnyGrant() && r.Claims && !r.callerClaimed:
		detail := "its turn came, but the waiting process was paused and did not claim the scope in time"
		n.failRequest(r, ownership.WaitTimeout, detail, nil)
	case n.records.writeError != "" && (noResponse || r.hasAnyGrant()): // a new session and a claim both need a write
		n.failRequest(r, ownership.AuthorityUnreachable, n.records.writeError, nil)
	case r.covers == storingCovers:
		n.failRequest(r, ownership.AuthorityUnreachable, "the request was not sent, because a write to the sidecar's data directory took too long; check its disk", nil)
	case waitsForAuthority && t.StoreFailure != "" && n.session.siteWaitReason == "":
		n.failRequest(r, ownership.AuthorityUnreachable, t.StoreFailure, nil)
	case r.hasAnyGrant():
		detail := "the authority granted the scope and did not confirm the claim in time" + reasonSuffix(n.session.siteWaitReason)
		n.failRequest(r, ownership.AuthorityUnreachable, detail, nil)
	case n.session.siteWaitReason != "": // not busy: a replica without its database says the same
		n.failWithCause(r, lease.SiteWaits, ownership.AuthorityUnreachable, n.session.siteWaitReason, nil)
	case noResponse && n.session.detail != "":
		n.failRequest(r, ownership.AuthorityUnreachable, noConnection+n.session.detail, nil)
	case noResponse && n.session.connected && t.RetryAt != 0:
		n.failWithCause(r, r.waitCause, ownership.WaitTimeout, t.Detail, nil)
	case noResponse:
		n.failRequest(r, ownership.AuthorityUnreachable, "the authority did not respond in time; check `forgeyard sidecar status`", nil)
	case !n.session.connected:
		detail := "the authority does not respond, so the state of the scope is unknown; check `forgeyard sidecar status`"
		n.failRequest(r, ownership.AuthorityUnreachable, detail, holder)
	case t.Place != nil && t.Place.ParkedFor == lease.ScopeReopening:
		n.failWithCause(r, r.timeoutCause(), ownership.WaitTimeout, "the wait ended while the scope was "+t.Place.Parked, nil)
	case isWaitingForDomain(t.Place), isWaitingForReopening(t.Place), isWaitingForKeep(t.Place):
		n.failWithCause(r, r.timeoutCause(), ownership.WaitTimeout, stayedBusy+": "+t.Place.Parked, nil)
	case holder == nil: // a pause after a restore, for example
		n.failWithCause(r, r.timeoutCause(), ownership.WaitTimeout, stayedBusy+reasonSuffix(t.Detail), nil)
	default:
		n.failWithCause(r, r.timeoutCause(), ownership.WaitTimeout, stayedBusy, holder)
	}
}

// isWaitingForReopening reports whether the scope was closed after its last lease, so that the holder
// which the request has heard of is outdated.
func isWaitingForReopening(p *ownership.Place) bool {
	return p != nil && lease.Reasons()[p.ParkedFor].FollowsLease
}

// isWaitingForKeep reports whether a keep has parked a set. The holder that it has heard of may have another scope.
func isWaitingForKeep(p *ownership.Place) bool { return p != nil && p.ParkedFor == lease.ScopeKept }

// timeoutCause returns what the request was last known to wait for.
func (r *request) timeoutCause() lease.Reason {
	t := &r.holds[0].term
	switch {
	case t.Place != nil && t.Place.ParkedFor != lease.NoReason:
		return t.Place.ParkedFor
	case t.Successor != nil:
		return refusal.Busy
	}
	return cmp.Or(r.waitCause, refusal.Busy)
}

// failWithCause is failRequest for a request whose caller also gets the authority's reason.
func (n *requests) failWithCause(r *request, cause lease.Reason, why ownership.Reason, detail string, holder *lease.Summary) {
	for _, h := range r.holds {
		h.term.Cause = string(cause)
	}
	n.failRequest(r, why, detail, holder)
}

// failRequest ends a request without ownership, and releases what it was granted.
func (n *requests) failRequest(r *request, why ownership.Reason, detail string, holder *lease.Summary) {
	n.stopWaiting(r)
	for _, h := range r.holds {
		n.claims.releaseUnusedGrant(h, h.releaseReason())
		h.term.Reason = why
		h.term.Detail = detail
		h.term.Successor = n.resetHooks.describeHolder(holder)
		n.holds.finishHold(h)
	}
}

func toHoldReason(why lease.Reason) ownership.Reason {
	return cmp.Or(ownership.Reason(lease.Reasons()[why].HoldReason), ownership.Refused)
}

// reasonSuffix returns ": why", or nothing if why is empty.
func reasonSuffix(why string) string {
	if why == "" {
		return ""
	}
	return ": " + why
}
