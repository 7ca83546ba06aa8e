package node

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// keepLost is how long a lost hold stays known, so that its caller learns why.
const keepLost = time.Hour

// holds finds the holds of a node, and publishes their changes.
type holds struct {
	*Node
	made    uint64
	byKey   map[ownership.Key]*hold
	byLease map[string][]*hold // while the authority may count the lease
	changed []*hold            // in this step
}

func (n *holds) add(r *request, a Ask, t ownership.Term) *hold {
	n.made++
	h := &hold{number: n.made, of: r, ask: a, term: t}
	r.holds, n.byKey[t.Key] = append(r.holds, h), h
	n.sharing.add(h)
	n.touch(h)
	return h
}

// all returns every hold, the oldest first. It is for events that concern all of them.
func (n *holds) all() []*hold { return slices.SortedFunc(maps.Values(n.byKey), byAge) }

// at returns a hold of a lease that is in one stage, or nil.
func (n *holds) at(id string, s stage) *hold {
	for _, h := range n.byLease[id] {
		if h.stage == s {
			return h
		}
	}
	return nil
}

// assign gives a hold its lease.
func (n *holds) assign(h *hold, g grant) {
	h.grant = g
	n.byLease[g.lease] = append(n.byLease[g.lease], h)
}

// unassign takes the lease from a hold, and its record from the disk.
func (n *holds) unassign(h *hold) {
	n.records.deleteHold(h)
	n.claims.forget(h)
	n.limits.forget(h)
	n.byLease[h.lease] = slices.DeleteFunc(n.byLease[h.lease], func(other *hold) bool { return other == h })
	if len(n.byLease[h.lease]) == 0 {
		delete(n.byLease, h.lease)
	}
	h.grant = grant{}
}

// finish ends a hold for which the authority counts nothing any more.
func (n *holds) finish(h *hold) {
	n.freeze(h)
	n.unassign(h)
	n.sharing.remove(h)
	n.timers.cancel(h, cutCalls)
	if h.term.State != ownership.Lost {
		n.show(h, ownership.Unowned, h.term.Reason, h.term.Detail)
	} else if !h.left {
		h.enter(remembered)
		n.timers.set(h, forgetLoss, n.after(keepLost))
		return
	}
	n.remove(h)
}

// expire forgets a lost hold, unless its key is needed for the rest of its request.
func (n *holds) expire(h *hold) {
	if !n.notice(h).Final {
		n.timers.set(h, forgetLoss, n.after(keepLost))
		return
	}
	n.remove(h)
}

func (n *holds) remove(h *hold) {
	h.enter(gone)
	n.timers.cancel(h, forgetLoss)
	delete(n.byKey, h.term.Key)
	n.requests.removed(h)
	n.touch(h)
	n.cut(h)
	n.work.Forget = append(n.work.Forget, h.term.Key)
}

// cut ends everything that is in flight under a hold.
func (n *holds) cut(h *hold) { n.work.Cut = append(n.work.Cut, h.term.Key) }

// freeze keeps the deadlines of a hold as they are now.
func (n *holds) freeze(h *hold) {
	if h.renewed() {
		h.term, h.tenure = n.term(h), lapsed
		n.touch(h)
	}
}

// term returns what the caller and the gate see of a hold.
func (n *holds) term(h *hold) ownership.Term {
	e := h.entry()
	return e.Under(&n.trust.Trust)
}

// show changes the state that they see.
func (n *holds) show(h *hold, s ownership.State, why ownership.Reason, detail string) {
	from := n.term(h).State
	h.term.State, h.term.Reason, h.term.Detail = s, why, detail
	n.touch(h)
	n.reportChange(h, from)
}

func (n *holds) reportChange(h *hold, from ownership.State) {
	if t := n.term(h); t.State != from {
		n.report(Report{What: HoldChanged, From: from, Term: new(t)})
	}
}

// touch notes that a hold has changed. The first key of its request hears of that too.
func (n *holds) touch(h *hold) { n.changed = append(n.changed, h, h.of.holds[0]) }

// publish hands the changes of a step to the gate and to the callers.
func (n *holds) publish() {
	slices.SortFunc(n.changed, byAge)
	for _, h := range slices.Compact(n.changed) {
		if h.stage != gone {
			n.work.Publish = append(n.work.Publish, h.entry())
		}
		n.work.Tell = append(n.work.Tell, n.notice(h))
	}
	clear(n.changed)
	n.changed = n.changed[:0]
}

func (n *holds) notice(h *hold) Notice {
	out := Notice{Term: n.term(h), Final: h.final(), Offer: h.stage == offered, Sent: h.stage >= returning, Keeps: h.keeps}
	if h != h.of.holds[0] {
		return out
	}
	out.More = slices.Grow(out.More, len(h.of.holds)-1)
	for _, other := range h.of.holds[1:] {
		out.More = append(out.More, n.term(other))
		out.Final, out.Offer, out.Sent = out.Final && other.final(), out.Offer || other.stage == offered, out.Sent && other.stage >= returning
	}
	return out
}
