package node

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// losses decides that a lease is lost: by time, by a set, or with its session.
type losses struct{ *Node }

// dataLossHint says why the authority can lack a lease or a session that is still valid here.
const dataLossHint = "its database may have failed over or been restored"

// markLost stops relying on a lease, closes its gate and cuts what is in flight. That is final. A hold
// that is being released keeps that state.
func (n *losses) markLost(h *hold, next reliance, why ownership.Reason, detail string) {
	n.holds.freezeDeadlines(h)
	h.reliance = next
	wasHeld := h.stage.isHeld()
	n.limits.untrackHold(h)
	n.holds.cutInFlight(h)
	n.survivors.onLeaseLost(h)
	n.resetHooks.interruptHook(h)
	if h.stage.isHeld() {
		n.endedLeases.restartPolling()
		n.releases.startRelease(h, ownership.Lost, why, detail)
	}
	n.suspension.onHoldLost(h, wasHeld, why)
}

// expireAllHolds loses every lease at the hard deadline of the session, unless its hold is suspended.
func (n *losses) expireAllHolds() {
	n.suspension.suspendPausedHolds()
	for _, h := range n.holds.oldestFirst() {
		if h.isRenewed() && !h.isSuspended() {
			n.expireHold(h)
		}
	}
	n.delegations.closeAll()
}

// expireHold loses a lease at its hard deadline.
func (n *losses) expireHold(h *hold) {
	detail := "not confirmed by the authority before the hard deadline"
	problem := n.records.describeDiskProblem()
	t := n.holds.currentTerm(h)
	switch {
	case t.EndsAt != 0 && n.hasPassed(n.limits.hardDeadline(t.EndsAt)):
		detail = "it has reached its end time" + reasonSuffix(t.EndsWhy)
	case t.Reason == ownership.ClockEvent || t.Reason == ownership.Restarted:
		detail = t.Detail
	case problem == "":
		problem = cmp.Or(n.session.siteWaitReason, n.now.describeDelay())
	}
	n.markLost(h, lapsed, ownership.Expired, detail+reasonSuffix(problem))
}

// orphanAllHolds loses every lease of a session that has ended.
func (n *losses) orphanAllHolds(why ownership.Reason, detail string) {
	for _, h := range n.holds.oldestFirst() {
		if !h.stage.isUnopened() && h.stage < remembered {
			n.markLost(h, orphaned, why, detail)
			n.releases.handleOrphaned(h)
		}
	}
}

// onLeaseMissing handles a lease that a set lacks without a reason.
func (n *losses) onLeaseMissing(h *hold) {
	if h.stage.isUnopened() && h.stage != vanished { // the set was not asked about it; the next one is
		h.setStage(vanished)
		n.claims.stopClaiming(h)
		n.sets.requestFetch()
		return
	}
	n.onLeaseEnded(h, &Ended{})
}

// onLeaseEnded marks a lease as lost that the authority has ended. The authority waits for the node
// to apply that, so a heartbeat is sent at once (DESIGN 3, Session 7).
func (n *losses) onLeaseEnded(h *hold, e *Ended) {
	if h.stage.isUnopened() {
		n.onUnusedGrantEnded(h, e)
		return
	}
	why, detail := describeLeaseEnd(&e.Lease)
	switch {
	case e.Successor != nil && why == ownership.Expired:
		why = ownership.Superseded
	case e.Lease.EndReason == "": // it had not expired, or the node would have lost it before
		why = ownership.Revoked
		detail += reasonSuffix(dataLossHint)
	}
	if !h.stage.isQuiescent() {
		n.heartbeat.sendSoon()
	}
	h.term.Successor = e.Successor
	if h.stage.isHeld() { // one that is being released keeps its reason too
		h.term.Cause = string(e.Lease.EndReason)
	}
	n.markLost(h, lapsed, why, detail)
}

// onUnusedGrantEnded handles the end of a grant under which nothing has run. A waiting request is
// retried, because its caller still wants the scope (FC-15). It is not retried if it was superseded or an
// operator revoked it: it would displace newer requests.
func (n *losses) onUnusedGrantEnded(h *hold, e *Ended) {
	n.claims.discardGrant(h)
	n.queue.markDequeued(h.request)
	end := e.Lease.EndReason
	// The response to a retry names the other site, or says why to wait.
	if end == lease.Moved || end == lease.Unconfirmed || end == lease.HistoryWasCut {
		n.requests.retryAfter(h.request, minRetryDelay)
		return
	}
	why, detail := describeLeaseEnd(&e.Lease)
	if why != ownership.Expired {
		n.requests.failWithCause(h.request, lease.Reason(end), why, detail, e.Successor)
	} else {
		n.retryOrFailUnclaimed(h.request, detail, e.Successor)
	}
}

func (n *losses) retryOrFailUnclaimed(r *request, detail string, holder *lease.Summary) {
	if r.Wait <= 0 {
		n.requests.failRequest(r, ownership.Expired, "the grant ended before it was claimed: "+detail, holder)
		return
	}
	if !r.isResumed { // else the restart has missed the turn, and not the caller
		r.missedTurn = true // at its former position it would delay every later turn too
	}
	n.requests.retryAfter(r, minRetryDelay)
}

// expireUnclaimedAfterRestart ends a request that the previous process had stored, but not claimed
// completely.
func (n *losses) expireUnclaimedAfterRestart(r *request) {
	for _, h := range r.holds {
		if h.fromRestart && h.isRenewed() {
			h.activity = finished // it never began
			n.markLost(h, lapsed, ownership.Expired, "the sidecar was restarted before it had claimed the grant")
		}
	}
}

// describeLeaseEnd translates the authority's end reason into the reason and detail of a hold, so that its
// caller learns why it has lost the scope (FC-27).
func describeLeaseEnd(l *lease.Lease) (ownership.Reason, string) {
	switch l.EndReason {
	case lease.ForceReleased, lease.ForcedUnreconciled, lease.Revoked:
		return ownership.Revoked, "released by " + l.EndedBy + ": " + l.EndDetail
	case lease.HistoryWasCut, lease.DoublyOwned:
		return ownership.Revoked, "ended by the authority (" + string(l.EndReason) + "): " + l.EndDetail
	case lease.Superseded, lease.HandedOff:
		return ownership.Superseded, l.EndDetail
	case lease.Moved:
		return ownership.Moved, l.EndDetail
	case lease.Unconfirmed:
		return ownership.SiteUnconfirmed, l.EndDetail
	case lease.MaxHold:
		return ownership.Expired, "held for longer than the policy allows"
	case lease.Unclaimed:
		return ownership.Expired, "the grant was not claimed in time"
	case lease.Expired:
		return ownership.Expired, "the session went silent for longer than its ttl"
	case lease.Released, lease.CallerGone:
		return ownership.Expired, "already released"
	}
	return ownership.Expired, "the authority no longer lists the lease"
}

// reclaims keeps leases through a failover that the authority could not recover (DESIGN 5.8).
type reclaims struct {
	*Node
	sentIn   map[string]epoch.Generation // by lease: each is reclaimed once in a generation
	inFlight int
}

// reclaimLeases reclaims the leases in use that a set lists as reclaimable, or lacks. It reports whether the
// set has to be dropped, because it would end them. No set extends the trust meanwhile.
func (n *reclaims) reclaimLeases(set *Set) bool {
	if !n.trust.isUnbroken() {
		return false
	}
	for i := range set.Leases {
		if l := &set.Leases[i].Lease; l.IsReclaimable() {
			n.sendReclaim(l, nil, set.Version.Generation)
		}
	}
	for _, lost := range n.listLostGrants(set) {
		n.sendReclaim(&lost.Lease, lost, set.Version.Generation)
	}
	if n.inFlight == 0 {
		clear(n.sentIn)
	}
	return n.inFlight > 0
}

// listLostGrants lists the grants of earlier generations of which a set knows nothing. A hold that a newer
// request has superseded is left to end.
func (n *reclaims) listLostGrants(set *Set) (lost []*SealedGrant) {
	if set.Version.Generation <= n.versions.lastFetched.Generation {
		return nil
	}
	known := map[string]bool{}
	for i := range set.Leases {
		known[set.Leases[i].ID] = true
	}
	for i := range set.Ended {
		known[set.Ended[i].Lease.ID] = true
	}
	for _, h := range n.holds.oldestFirst() {
		isMissing := !known[h.lease] && h.version.Generation < set.Version.Generation
		if h.sealed != nil && isMissing && h.term.SupersededBy == "" {
			lost = append(lost, h.sealed)
		}
	}
	return lost
}

func (n *reclaims) sendReclaim(l *lease.Lease, lost *SealedGrant, g epoch.Generation) {
	if n.sentIn[l.ID] != g && n.isInUse(l) {
		n.sentIn[l.ID] = g
		n.inFlight++
		n.session.sendCommand(Command{Reclaim: &ReclaimCommand{LeaseRef: leaseToRef(l), Lost: lost}})
	}
}

// isInUse reports whether a gate has opened for l, and the node still relies on it. A grant that it has
// never used, or has sent a release for, may have got a successor in the lost part of the history.
func (n *reclaims) isInUse(l *lease.Lease) bool {
	id := l.ID
	if d := n.delegations.byID[id]; d != nil {
		id = d.use
	}
	return slices.ContainsFunc(n.holds.byLease[id], func(h *hold) bool {
		released := h.stage >= returning || h.refusedAt != 0
		return h.isRenewed() && !released && h.matchesEpoch(l)
	})
}

// handleReclaimReply fetches the set after the last response. The set decides what is held.
func (n *reclaims) handleReclaimReply(r *Reply) {
	report := Report{What: LeaseReclaimed, Lease: r.To.Command.Reclaim.LeaseRef}
	if r.Err != nil || r.Answer.Code != lease.Claimed {
		report.What, report.Detail = ReclaimRefused, r.errorText()
	}
	n.addReport(report)
	n.plannedEnds.repeatReport(report.Lease.Lease)
	n.inFlight--
	if n.inFlight == 0 {
		n.sets.clearFetch() // its set may be from before the response
		n.sets.requestFetch()
	}
}

func (n *reclaims) onSessionEnded() {
	clear(n.sentIn)
	n.inFlight = 0
}
