package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Intervals between two polls of a queue position. Each is twice the one before.
const (
	firstQueuePoll = 5 * time.Second
	maxQueuePoll   = time.Minute
)

// queuePollStagger delays the first poll of a request, once for each other request of the node.
const queuePollStagger = 150 * time.Millisecond

// authorityDownDetail is shown to waiting callers while the authority does not respond.
const authorityDownDetail = "the authority does not respond; it keeps the place in the queue"

// queue follows the requests that wait in the authority's queues. A grant, or why there will be
// none, comes with a set.
type queue struct {
	*Node
	cancelling map[string]bool
}

// handleQueued handles the response that a request is queued. r is nil if nobody waits for it any
// more.
func (n *queue) handleQueued(r *request, c *AcquireCommand, a *lease.Answer) {
	record := WaitingRecord{Request: c.Request}
	for _, scopeRequest := range c.LeaseRequests {
		if slices.ContainsFunc(n.holds.byLease[scopeRequest.Lease], (*hold).isGranted) {
			n.handleLateQueued(r)
			return
		}
		record.Scopes = append(record.Scopes, scopeRequest.Scope)
	}
	if r == nil {
		n.records.addChanges(record) // after a restart it is then cancelled before the first set
		n.sendCancel(record)
		return
	}
	n.records.addChanges(r.describeForResume(record))
	r.queueState = queued
	r.FormerRequest = r.id
	r.waitCause = a.Reason
	n.requests.markBusy(r, a.Holder, describeQueued(a), &ownership.Place{Request: r.id})
	n.turns.onRequestQueued(r)
	n.startPolling(r)
	isFetching := n.sets.message != 0
	lacksVersion := a.Version == (lease.SetVersion{})
	if isFetching || a.Version.Before(n.versions.lastFetched) || lacksVersion {
		n.sets.requestFetch() // a set that was fetched without this request may have its grant
	}
	n.versions.noteVersionHint(a.Version)
}

// handleLateQueued handles that response when a set has delivered the grant already. A lease that
// the set lacked has ended, and only a fetch that names the request shows that.
func (n *queue) handleLateQueued(r *request) {
	if r != nil && r.hasUngrantedHold() {
		r.queueState = served
		n.sets.requestFetch()
	}
}

// markDequeued notes that the authority has taken a request out of its queues.
func (n *queue) markDequeued(r *request) {
	if r.queueState != unqueued {
		r.queueState = unqueued
		n.timers.cancel(r.holds[0], pollQueue)
		n.records.addChanges(DeleteWaiting(r.id))
	}
}

// withdrawRequest cancels a queued request that nobody waits for any more.
func (n *queue) withdrawRequest(r *request) {
	if r.queueState != unqueued {
		r.queueState = unqueued
		n.timers.cancel(r.holds[0], pollQueue)
		n.sendCancel(WaitingRecord{Request: r.id, Scopes: r.sentScopes()})
	}
}

// updateFromSet applies the request states of a set, after its leases. A waiting request that is
// unknown here was sent by a process that ended before it had stored the response.
func (n *queue) updateFromSet(askedAbout []string, list []QueueStatus) {
	statuses := make(map[string]*QueueStatus, len(list))
	for i := range list {
		s := &list[i]
		statuses[s.Request] = s
		_, awaitsCaller := n.former.byID[s.Request]
		isKnown := n.requests.byID[s.Request] != nil || awaitsCaller
		if s.State == waitqueue.Waiting && !isKnown && len(s.Scopes) > 0 {
			n.sendCancel(WaitingRecord{Request: s.Request, Scopes: s.Scopes})
		}
	}
	for _, id := range askedAbout {
		if r := n.requests.byID[id]; r != nil && r.queueState != unqueued {
			n.applyQueueStatus(r, statuses[id])
		}
	}
}

func (n *queue) applyQueueStatus(r *request, s *QueueStatus) {
	switch {
	case s == nil: // forgotten, after data loss for example
		n.requests.retryAfter(r, 0)
	case s.State == waitqueue.Granted && r.queueState == served: // it ended before it was claimed (FC-15)
		n.requests.retryAfter(r, 0)
	case s.State == waitqueue.Granted: // after the leases of this set were read, perhaps
		r.queueState = served
		n.sets.requestFetch()
	case s.State == waitqueue.Left && lease.Reasons()[s.Reason].IsOfSession: // of a session that lives again
		n.requests.retryAfter(r, 0)
	case s.State == waitqueue.Left && s.Reason == lease.OtherSite:
		n.markDequeued(r)
		n.requests.failForOtherSite(r, s.Site, s.Detail)
	case s.State == waitqueue.Left:
		n.markDequeued(r)
		n.requests.failWithCause(r, s.Reason, toHoldReason(s.Reason), string(s.Reason)+": "+s.Detail, nil)
	case s.Parked != "" && !r.waitsWhileParked(s): // the scope was closed while it waited
		n.requests.failWithCause(r, s.parkReason(), toHoldReason(s.parkReason()), s.Parked, nil)
	case s.Parked == "" && isWaitingForDomain(r.sent[0].term.Place):
		return // only a poll reports a wait for a domain, so a set must not clear it
	default:
		n.notifyParked(r, s.Place)
	}
}

// describeQueued returns why a request waits. The detail of a reservation, freeze or drain only says by whom and
// until when, so it gets its cause, as in a refusal.
func describeQueued(a *lease.Answer) string {
	if lease.Reasons()[a.Reason].DetailOmitsCause {
		return a.ReasonAndDetail()
	}
	return a.Detail
}

// waitsWhileParked reports whether r keeps waiting although the authority has parked it.
func (r *request) waitsWhileParked(s *QueueStatus) bool {
	if r.Patient || r.Heir || r.isParkedBehindPeer(s) {
		return true
	}
	return waitqueue.ReopensAutomatically(s.parkReason())
}

// notifyParked tells a caller why time and releases alone will not end its wait. It reads only the fields of
// now that say so, and keeps the queue position.
func (n *queue) notifyParked(r *request, now ownership.Place) {
	t := &r.sent[0].term
	if t.Place == nil {
		return
	}
	if t.Place.Parked != now.Parked || t.Place.BlockID != now.BlockID {
		p := *t.Place
		p.Parked = now.Parked
		p.ParkedFor = now.ParkedFor
		p.BlockID = now.BlockID
		p.Forecast = "" // it is out of date until the next poll
		detail := t.Detail
		if t.Place.ParkedFor != lease.NoReason && now.Parked == "" {
			detail = "" // it says why the scope was closed
		}
		n.requests.notifyWaiting(r, t.Successor, detail, &p)
	}
}

// notifyAuthorityDown tells waiting callers that the authority is unreachable, once holds count as
// uncertain.
func (n *queue) notifyAuthorityDown() {
	if !n.hasPassed(n.trust.confirmed.Add(n.cfg.Budget.UncertainAfter)) {
		return
	}
	for _, r := range n.requests.listWaiting() {
		if r.queueState != unqueued {
			n.notifyParked(r, ownership.Place{Parked: cmp.Or(n.session.siteWaitReason, authorityDownDetail)})
			n.sets.fetchAfterHeartbeat()
		}
	}
}

func (n *queue) startPolling(r *request) {
	r.pollInterval = firstQueuePoll
	others := len(n.requests.byID) - 1
	if others > 0 { // many requests are granted before their first poll is due
		delay := min(time.Duration(others)*queuePollStagger, firstQueuePoll)
		n.timers.set(r.holds[0], pollQueue, n.fromNow(delay))
	} else {
		n.pollPosition(r)
	}
}

// pollPosition polls the queue position of a request, only to inform its caller. However many
// requests wait, the node polls about queuePollsPerSecond of them in a second.
func (n *queue) pollPosition(r *request) {
	pause := max(r.pollInterval, time.Duration(len(n.requests.byID))*time.Second/queuePollsPerSecond)
	n.timers.set(r.holds[0], pollQueue, n.fromNow(pause/2+n.randomJitter(pause)))
	r.pollInterval = min(2*r.pollInterval, maxQueuePoll)
	n.session.sendMessage(Message{Look: r.id, Until: n.fromNow(responseTimeout)})
}

// queuePollsPerSecond does not count the first poll of a request. Each poll costs the store two queries.
const queuePollsPerSecond = 4

func (n *queue) handlePositionReply(reply *Reply) {
	r := n.requests.byID[reply.To.Look]
	if r == nil || r.queueState == unqueued {
		return
	}
	s := &reply.QueueStatus
	switch {
	case reply.isMalformed(): // the authority does not support this message
		n.timers.cancel(r.holds[0], pollQueue)
	case reply.Err == nil && s.State == waitqueue.Waiting:
		t := &r.sent[0].term
		n.requests.notifyWaiting(r, cmp.Or(s.HeldBy, t.Successor), cmp.Or(s.Detail, t.Detail), new(s.Place))
	}
}

func (n *queue) sendCancel(w WaitingRecord) {
	if !n.cancelling[w.Request] {
		n.cancelling[w.Request] = true
		n.session.sendCommand(Command{Cancel: &CancelCommand{Request: w.Request, Scopes: w.Scopes}})
	}
}

func (n *queue) handleCancelReply(r *Reply) {
	id := r.To.Command.Cancel.Request
	delete(n.cancelling, id)
	if r.Err != nil || !isDoneOrEnded(r.Answer) {
		n.sets.fetchAfterHeartbeat() // it lists the request again
		return
	}
	n.records.addChanges(DeleteWaiting(id))
	if r.Answer.Code == lease.AlreadyEnded { // if it was granted first, its leases go back (FC-36)
		n.sets.requestFetch()
	}
}

func (n *queue) onSessionEnded() {
	n.former.onSessionEnded()
	clear(n.cancelling)
}
