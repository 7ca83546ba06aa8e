package node

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Pacing of attempts that came to nothing.
const (
	shortestPace  = 100 * time.Millisecond
	longestPace   = 500 * time.Millisecond // whatever the authority suggests: a holder may release early
	justAsked     = time.Second            // a caller need not claim what is granted at once, within this time
	answerTimeout = 5 * time.Second        // for the authority to say anything at all
)

// requests asks the authority for scopes until they are granted, refused or given up.
type requests struct {
	*Node
	byKey     map[ownership.Key]*request // of the first hold, until all holds are gone
	byID      map[string]*request        // of the present attempt
	byCommand map[commandID]*request
}

// commandID is a caller's name for its request.
type commandID struct {
	uid uint32
	id  string
}

func (n *requests) start(e Start) {
	if known := n.byCommand[commandID{e.Request.UID, e.Request.CommandID}]; known != nil {
		n.work.Answer = Answer{Hold: known.holds[0].term.Key}
		if !known.repeats(e.Request) {
			n.work.Answer = Answer{Err: &CommandIDError{CommandID: known.CommandID, Scope: known.holds[0].ask.Scope.String()}}
		}
		return
	}
	r := &request{Request: e.Request, askedAt: n.now.Boot}
	if r.CommandID != "" {
		r.digested = r.digest()
	}
	n.sharing.adopt(r)
	for i, a := range r.asks() {
		n.holds.add(r, a, ownership.Term{Key: e.Keys[i], Scope: a.Scope, Holder: r.Holder, UID: r.UID, Purpose: r.Purpose, Trace: r.Trace, State: ownership.Acquiring})
	}
	n.add(r)
	n.work.Answer.Hold = e.Keys[0]
	n.timers.set(r.holds[0], giveUpRequest, n.after(max(r.Wait, answerTimeout)))
	n.send(r)
}

func (n *requests) add(r *request) {
	n.byKey[r.holds[0].term.Key] = r
	if r.CommandID != "" {
		n.byCommand[commandID{r.UID, r.CommandID}] = r
	}
}

// removed forgets a request with the last of its holds.
func (n *requests) removed(h *hold) {
	r := h.of
	if h == r.holds[0] {
		delete(n.byCommand, commandID{r.UID, r.CommandID})
	}
	if !slices.ContainsFunc(r.holds, func(h *hold) bool { return h.stage != gone }) {
		delete(n.byKey, r.holds[0].term.Key)
		n.timers.cancel(r.holds[0], missCaller, missCallerAgain)
	}
}

// waiting lists the requests that are still to be granted, the oldest first.
func (n *requests) waiting() []*request {
	var out []*request
	for _, h := range n.holds.all() {
		if h == h.of.holds[0] && h.of.waits() {
			out = append(out, h.of)
		}
	}
	return out
}

// send asks once for what the operation does not hold already. The node chooses the ids of the
// leases, so that it recognises a grant in any set.
func (n *requests) send(r *request) {
	r.sent = slices.DeleteFunc(slices.Clone(r.holds), func(h *hold) bool { return n.sharing.lender(h) != nil })
	switch {
	case len(r.sent) == 0:
		n.claims.open(r)
		return
	case n.session.id == "": // resume sends it
		n.takeBack(r)
		return
	case n.sharing.follows(r):
		return
	}
	r.id = n.newID()
	n.byID[r.id] = r
	c := &AcquireCommand{Request: r.id, Holder: r.Holder, Purpose: r.Purpose, Manner: r.Manner, Live: true, Wait: max(r.askedAt.Add(r.Wait).Sub(n.now.Boot), 0)}
	c.Waited += n.now.Boot.Sub(r.askedAt)
	for _, h := range r.sent {
		n.holds.assign(h, grant{lease: n.newID()})
		c.Asks = append(c.Asks, LeaseAsk{Ask: h.ask, Lease: h.lease})
	}
	for _, h := range r.holds {
		n.holds.show(h, ownership.Acquiring, ownership.NoReason, h.term.Detail)
	}
	n.session.command(Command{Acquire: c})
}

// resume sends the requests that have waited for a session.
func (n *requests) resume() {
	for _, r := range n.waiting() {
		n.timers.set(r.holds[0], askAgain, n.now.Boot)
	}
}

func (n *requests) sessionEnded() {
	for _, r := range n.waiting() {
		n.takeBack(r)
	}
}

// again makes a request anew after a pause.
func (n *requests) again(r *request, pause time.Duration) {
	n.takeBack(r)
	n.timers.set(r.holds[0], askAgain, n.after(pause))
}

// takeBack ends an attempt. What it was granted goes back: nothing is held while waiting (I8).
func (n *requests) takeBack(r *request) {
	n.queue.leave(r)
	n.endAttempt(r)
	for _, h := range r.holds {
		n.claims.giveBack(h, lease.CallerGone)
		h.term.Place = nil
		n.holds.show(h, ownership.Waiting, ownership.NoReason, h.term.Detail)
	}
}

func (n *requests) endAttempt(r *request) {
	delete(n.byID, r.id)
	r.attempt = attempt{}
}

// conclude ends the waiting of a request, in the authority's queues too.
func (n *requests) conclude(r *request) {
	n.queue.withdraw(r)
	n.endAttempt(r)
	n.timers.cancel(r.holds[0], giveUpRequest, askAgain)
}

// busy tells the caller what it waits for. The rest is a matter of the caller's own patience.
func (n *requests) busy(r *request, holder *lease.Summary, detail string, p *ownership.Place) {
	n.tell(r, holder, detail, p)
	n.timers.set(r.holds[0], giveUpRequest, r.askedAt.Add(r.Wait))
}

func (n *requests) tell(r *request, holder *lease.Summary, detail string, p *ownership.Place) {
	for _, h := range r.holds {
		if h.stage == asked {
			h.term.Successor, h.term.Place = holder, p
			n.holds.show(h, ownership.Waiting, ownership.NoReason, detail)
		}
	}
}

// explain tells why to the callers that have heard nothing of the authority yet.
func (n *requests) explain(why string) {
	for _, r := range n.waiting() {
		if t := &r.holds[0].term; r.place == unqueued && !r.granted() && t.Successor == nil && t.Detail != why {
			n.tell(r, nil, why, nil)
		}
	}
}

func (n *requests) answered(reply *Reply) {
	a, c := &reply.Answer, reply.To.Command.Acquire
	r := n.byID[c.Request]
	switch {
	case reply.Err == nil && a.Code == lease.Acquired && a.Lease != nil:
		if r != nil && !n.passed(r.askedAt.Add(justAsked)) {
			r.taken = true
		}
		n.claims.acquired(a)
	case reply.Err == nil && a.Code == lease.Queued:
		n.queue.enter(r, c, a)
	case r != nil:
		n.declined(r, a, reply.Err)
	}
}
