package node

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// losses decides that a lease is lost: by time, by a set, or with its session.
type losses struct{ *Node }

// forgotten says why the authority can lack a lease or a session that is still valid here.
const forgotten = "its database may have failed over or been restored"

// lose stops relying on a lease, closes its gate and cuts what is in flight. That is final. A hold
// that is being released keeps that state.
func (n *losses) lose(h *hold, t tenure, why ownership.Reason, detail string) {
	n.holds.freeze(h)
	h.tenure = t
	n.limits.forget(h)
	n.holds.cut(h)
	n.resets.interrupt(h)
	if h.stage.held() {
		n.patrol.soon()
		n.releases.begin(h, ownership.Lost, why, detail)
	}
}

// expireAll loses every lease at the hard deadline of the session.
func (n *losses) expireAll() {
	for _, h := range n.holds.all() {
		if h.renewed() {
			n.expire(h)
		}
	}
}

// expire loses a lease at its hard deadline.
func (n *losses) expire(h *hold) {
	detail, problem := "not confirmed by the authority before the hard deadline", n.records.problem
	switch t := n.holds.term(h); {
	case t.EndsAt != 0 && n.passed(n.limits.deadline(t.EndsAt)):
		detail = "its time is over" + because(t.EndsWhy)
	case t.Reason == ownership.ClockEvent || t.Reason == ownership.Restarted:
		detail = t.Detail
	case problem == "":
		problem = cmp.Or(n.session.waits, n.now.delay())
	}
	n.lose(h, lapsed, ownership.Expired, detail+because(problem))
}

// orphanAll loses every lease of a session that has ended.
func (n *losses) orphanAll(why ownership.Reason, detail string) {
	for _, h := range n.holds.all() {
		if !h.stage.unopened() && h.stage < remembered {
			n.lose(h, orphaned, why, detail)
			n.releases.orphan(h)
		}
	}
}

// missing loses a lease that a set lacks without saying why.
func (n *losses) missing(h *hold) {
	if h.stage.unopened() && h.stage != vanished { // the set was not asked about it; the next one is
		h.enter(vanished)
		n.claims.forget(h)
		n.sets.need()
		return
	}
	n.ended(h, &Ended{})
}

// ended loses a lease that the authority has ended. It waits to hear that this was applied, so a
// heartbeat leaves at once (DESIGN 3, Session 7).
func (n *losses) ended(h *hold, e *Ended) {
	if h.stage.unopened() {
		n.unused(h, e)
		return
	}
	why, detail := whyEnded(&e.Lease)
	switch {
	case e.Successor != nil && why == ownership.Expired:
		why = ownership.Superseded
	case e.Lease.EndReason == "": // it had not expired, or the node would have lost it before
		why, detail = ownership.Revoked, detail+because(forgotten)
	}
	if !h.stage.quiet() {
		n.heartbeat.soon()
	}
	h.term.Successor = e.Successor
	n.lose(h, lapsed, why, detail)
}

// unused takes the end of a grant under which nothing has run. A caller that waits asks again
// (FC-15), unless it was superseded or a person sent it away: it would take the place of newer requests.
func (n *losses) unused(h *hold, e *Ended) {
	n.claims.discard(h)
	n.queue.leave(h.of)
	if end := e.Lease.EndReason; end == lease.Moved || end == lease.Unconfirmed { // the answer names the site, or why to wait
		n.requests.again(h.of, shortestPace)
		return
	}
	if why, detail := whyEnded(&e.Lease); why != ownership.Expired {
		n.requests.refuse(h.of, why, detail, e.Successor)
	} else {
		n.unclaimed(h.of, detail, e.Successor)
	}
}

func (n *losses) unclaimed(r *request, detail string, holder *lease.Summary) {
	if r.Wait <= 0 {
		n.requests.refuse(r, ownership.Expired, "the grant ended before it was claimed: "+detail, holder)
		return
	}
	n.requests.again(r, shortestPace)
}

// neverClaimed loses a request that the former process had stored, and not claimed as a whole.
func (n *losses) neverClaimed(r *request) {
	for _, h := range r.holds {
		if h.former && h.renewed() {
			h.activity = finished // it never began
			n.lose(h, lapsed, ownership.Expired, "the sidecar was restarted before it had claimed the grant")
		}
	}
}

// whyEnded says in the words of a hold why the authority has ended a lease (FC-27).
func whyEnded(l *lease.Lease) (ownership.Reason, string) {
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
