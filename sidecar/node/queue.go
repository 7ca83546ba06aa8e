package node

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Pauses between two looks at who goes first. Each is twice the one before.
const (
	firstLook   = 5 * time.Second
	longestLook = time.Minute
)

// lookDelay puts off the first look of a request, for each other request of the node.
const lookDelay = 150 * time.Millisecond

// away is what requests wait for while nobody answers.
const away = "the authority does not answer; it keeps the place in the queue"

// queue follows the requests that wait in the authority's queues. A grant, or why there will be
// none, comes with a set.
type queue struct {
	*Node
	former     []WaitingRecord // what the former process waited for
	cancelling map[string]bool
}

// enter takes the answer that a request is queued. r is nil if nobody waits for it any more.
func (n *queue) enter(r *request, c *AcquireCommand, a *lease.Answer) {
	record := WaitingRecord{Request: c.Request}
	for _, ask := range c.Asks {
		if slices.ContainsFunc(n.holds.byLease[ask.Lease], (*hold).granted) {
			n.overtaken(r)
			return
		}
		record.Scopes = append(record.Scopes, ask.Scope)
	}
	n.records.write(record) // an authority of the version before does not list what waits
	if r == nil {
		n.cancel(record)
		return
	}
	r.place, r.lookPause = queued, firstLook
	n.requests.busy(r, a.Holder, a.Detail, &ownership.Place{Request: r.id})
	if others := len(n.requests.byID) - 1; others > 0 { // many are served sooner than that
		n.timers.set(r.holds[0], lookAtQueue, n.after(min(time.Duration(others)*lookDelay, firstLook)))
	} else {
		n.look(r)
	}
	if n.sets.message != 0 || a.Version.Before(n.versions.ofSet) || a.Version == (lease.SetVersion{}) {
		n.sets.need() // a set that was not asked about it may have the news
	}
	n.versions.hear(a.Version)
}

// overtaken takes that answer after a set has brought the grant. A part that the set lacked has
// ended already, and only a set that is asked about the request says so.
func (n *queue) overtaken(r *request) {
	if r != nil && r.incomplete() {
		r.place = served
		n.sets.need()
	}
}

// leave notes that the authority has taken a request out of its queues.
func (n *queue) leave(r *request) {
	if r.place != unqueued {
		r.place = unqueued
		n.timers.cancel(r.holds[0], lookAtQueue)
		n.records.write(DeleteWaiting(r.id))
	}
}

// withdraw takes a request out of them that nobody waits for any more.
func (n *queue) withdraw(r *request) {
	if r.place != unqueued {
		r.place = unqueued
		n.timers.cancel(r.holds[0], lookAtQueue)
		n.cancel(WaitingRecord{Request: r.id, Scopes: r.scopes()})
	}
}

// listed takes what a set says of requests, after its leases. What waits and is not known here was
// asked for by a process that ended before it had stored the answer.
func (n *queue) listed(askedAbout []string, list []Standing) {
	standing := make(map[string]*Standing, len(list))
	for i := range list {
		s := &list[i]
		standing[s.Request] = s
		if s.State == waitqueue.Waiting && n.requests.byID[s.Request] == nil && len(s.Scopes) > 0 {
			n.cancel(WaitingRecord{Request: s.Request, Scopes: s.Scopes})
		}
	}
	for _, id := range askedAbout {
		if r := n.requests.byID[id]; r != nil && r.place != unqueued {
			n.hear(r, standing[id])
		}
	}
}

func (n *queue) hear(r *request, s *Standing) {
	switch {
	case s == nil: // forgotten, with a cut of history for example
		n.requests.again(r, 0)
	case s.State == waitqueue.Granted && r.place == served: // it ended before it was claimed (FC-15)
		n.requests.again(r, 0)
	case s.State == waitqueue.Granted: // after the leases of this set were read, perhaps
		r.place = served
		n.sets.need()
	case s.State == waitqueue.Left && ofSession(s.Reason): // of a session that lives again
		n.requests.again(r, 0)
	case s.State == waitqueue.Left && s.Reason == lease.OtherSite:
		n.leave(r)
		n.requests.elsewhere(r, s.Site, s.Detail)
	case s.State == waitqueue.Left:
		n.leave(r)
		n.requests.refuse(r, reasonOf(s.Reason), string(s.Reason)+": "+s.Detail, nil)
	case s.Parked != "" && !r.Patient && !r.Heir && !opensItself(s.parkedFor()): // closed while it waited
		n.requests.refuse(r, reasonOf(s.parkedFor()), s.Parked, nil)
	case s.Parked == "" && ofDomain(r.sent[0].term.Place): // only a look knows of that
	default:
		n.park(r, s.Parked, s.ParkedFor)
	}
}

// parkedFor returns the reason that a refusal would have. An authority of the version before has it
// only in the text, before the first colon.
func (s *Standing) parkedFor() lease.Reason {
	why, _, _ := strings.Cut(s.Parked, ":")
	return cmp.Or(s.ParkedFor, lease.Reason(why))
}

// opensItself reports whether a scope that is closed for this reason opens without a person:
// reservations begin and end in time, and a reset hook runs by itself.
func opensItself(why lease.Reason) bool {
	return why == lease.ScopeReserved || why == lease.ReservationNotDue || why == lease.ScopeCleaning
}

// park tells a caller why time and releases alone do not end its wait.
func (n *queue) park(r *request, text string, why lease.Reason) {
	if t := &r.sent[0].term; t.Place != nil && t.Place.Parked != text {
		p := *t.Place
		p.Parked, p.ParkedFor = text, why
		n.requests.tell(r, t.Successor, t.Detail, &p)
	}
}

// unheard tells waiting callers that the authority is away, once holds count as uncertain.
func (n *queue) unheard() {
	if !n.passed(n.trust.confirmed.Add(n.cfg.Budget.UncertainAfter)) {
		return
	}
	for _, r := range n.requests.waiting() {
		if r.place != unqueued {
			n.park(r, cmp.Or(n.session.waits, away), lease.NoReason)
			n.sets.needLater()
		}
	}
}

// look asks who goes first, for the caller's information alone. However many requests wait, the
// node asks about mostLooks of them in a second.
func (n *queue) look(r *request) {
	pause := max(r.lookPause, time.Duration(len(n.requests.byID))*time.Second/mostLooks)
	n.timers.set(r.holds[0], lookAtQueue, n.after(pause/2+n.jitter(pause)))
	r.lookPause = min(2*r.lookPause, longestLook)
	n.session.ask(Message{Look: r.id, Until: n.after(answerTimeout)})
}

// mostLooks does not count the first look of a request.
const mostLooks = 20

func (n *queue) looked(reply *Reply) {
	switch r, s := n.requests.byID[reply.To.Look], &reply.Standing; {
	case r == nil || r.place == unqueued:
	case reply.malformed(): // the authority has no such question
		n.timers.cancel(r.holds[0], lookAtQueue)
	case reply.Err == nil && s.State == waitqueue.Waiting:
		t := &r.sent[0].term
		n.requests.tell(r, cmp.Or(s.HeldBy, t.Successor), t.Detail, new(s.Place))
	}
}

func (n *queue) cancelFormer() {
	for _, w := range n.former {
		n.cancel(w)
	}
	n.former = nil
}

func (n *queue) cancel(w WaitingRecord) {
	if !n.cancelling[w.Request] {
		n.cancelling[w.Request] = true
		n.session.command(Command{Cancel: &CancelCommand{Request: w.Request, Scopes: w.Scopes}})
	}
}

func (n *queue) cancelled(r *Reply) {
	id := r.To.Command.Cancel.Request
	delete(n.cancelling, id)
	if r.Err != nil || !done(r.Answer) {
		n.sets.needLater() // it lists the request again
		return
	}
	n.records.write(DeleteWaiting(id))
	if r.Answer.Code == lease.AlreadyEnded { // if it was granted first, its leases go back (FC-36)
		n.sets.need()
	}
}

func (n *queue) sessionEnded() {
	n.former = nil
	clear(n.cancelling)
}
