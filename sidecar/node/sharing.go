package node

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// sharing lets the holds of one operation use one lease. A scope that the operation holds on this node
// is not asked for again, and the lease ends with its last hold (DESIGN 3, Request 6; FC-33).
type sharing struct {
	*Node
	byOperation map[operation]group
}

// operation is the family or the lineage of a request, at one scope.
type operation struct {
	name  string
	scope scope.Scope
}

func (h *hold) operations() []operation {
	out := []operation{{h.of.family, h.ask.Scope}}
	if h.of.Lineage != "" {
		out = append(out, operation{h.of.Lineage, h.ask.Scope})
	}
	return out
}

func (n *sharing) add(h *hold) {
	for _, op := range h.operations() {
		if n.byOperation[op] == nil {
			n.byOperation[op] = group{}
		}
		n.byOperation[op][h] = true
	}
}

func (n *sharing) remove(h *hold) {
	for _, op := range h.operations() {
		if delete(n.byOperation[op], h); len(n.byOperation[op]) == 0 {
			delete(n.byOperation, op)
		}
	}
}

// adopt finds the operation of a request. One that shows the key of a hold is a part of that
// hold's operation.
func (n *sharing) adopt(r *request) {
	id := n.newID()
	r.family = cmp.Or(r.Lineage, id)
	if parent := n.holds.byKey[r.Parent]; parent != nil && parent.of.UID == r.UID {
		part := "/" + id[len(id)-10:]
		r.family = parent.of.family + part
		if r.Lineage == "" && parent.of.Lineage != "" {
			r.Lineage = parent.of.Lineage + part
		}
	}
}

// find returns the oldest hold that fits, among those on the scope of h whose operation name is a
// part of. An heir finds none: it begins when the other has ended.
func (n *sharing) find(h *hold, name string, fits func(*hold) bool) (oldest *hold) {
	if h.of.Heir {
		return nil
	}
	for _, whole := range lease.Wholes(name) {
		for other := range n.byOperation[operation{whole, h.ask.Scope}] {
			if other.of != h.of && (oldest == nil || other.number < oldest.number) && fits(other) {
				oldest = other
			}
		}
	}
	return oldest
}

// partOf reports whether r may share what other holds. Two parts of one operation exclude each other.
// A request that makes or demands a keep needs a lease of its own.
func (r *request) partOf(other *request) bool {
	return !r.inPipeline() && r.UID == other.UID && lease.PartOf(r.family, other.family)
}

// lender finds a hold whose lease h can share.
func (n *sharing) lender(h *hold) *hold {
	return n.find(h, h.of.family, func(other *hold) bool {
		t := &other.term
		usable := other.stage.held() && !t.Settling && t.Purpose == h.term.Purpose
		enough := t.Grant.Fence == ownership.FenceToken || t.Grant.Fence == ownership.FenceSlot && len(t.Grant.Slots.List()) >= h.ask.Units
		return h.of.partOf(other.of) && usable && enough && (h.ask.Expected == nil || *h.ask.Expected == t.Epoch)
	})
}

// join gives h the lease of its lender.
func (n *sharing) join(h, lender *hold) {
	before := h.term
	h.enter(lender.stage)
	n.holds.assign(h, lender.grant)
	h.shared, h.term = true, lender.term
	h.term.Key, h.term.Holder = before.Key, before.Holder
	n.limits.watch(h)
	n.records.putHold(h)
	n.holds.touch(h)
	n.holds.reportChange(h, before.State)
}

// keeper finds a hold that keeps the lease of h when h ends.
func (n *sharing) keeper(h *hold) *hold {
	for _, other := range n.holds.byLease[h.lease] {
		if other != h && other.stage <= silencing {
			return other
		}
	}
	return nil
}

// follows makes a request wait for its own operation on this node, if it has to. The authority would
// refuse it as one that waits for itself.
func (n *sharing) follows(r *request) bool {
	for _, h := range r.sent {
		if before := n.leaving(h); before != nil {
			n.awaitRelease(r, before)
			return true
		}
	}
	if slices.ContainsFunc(r.sent, n.coming) {
		n.requests.again(r, shortestPace)
		return true
	}
	return false
}

// coming reports whether an earlier request of the operation asks for what h could share then.
func (n *sharing) coming(h *hold) bool {
	return nil != n.find(h, h.of.family, func(other *hold) bool {
		ahead := other.stage.unopened() && other.number < h.number && !other.of.Heir
		return ahead && h.of.partOf(other.of) && (h.of.Wait > 0 || other.of.place == unqueued)
	})
}

// leaving finds a hold of the operation that has ended and still counts: its calls settle, or a reset
// hook runs.
func (n *sharing) leaving(h *hold) *hold {
	return n.find(h, h.of.Lineage, func(other *hold) bool {
		return other.stage.closed() && other.tenure != orphaned && lease.PartOf(h.of.Lineage, other.of.Lineage)
	})
}

func (n *sharing) awaitRelease(r *request, before *hold) {
	const why = "another run of the same operation is releasing it"
	t := &before.term
	by := &lease.Summary{Scope: t.Scope, Lease: t.Lease, Holder: t.Holder, Node: n.cfg.Node, Epoch: t.Epoch, State: lease.Live, Since: before.since, Alive: true}
	if r.Wait <= 0 {
		n.requests.refuse(r, ownership.Refused, "the scope is busy: "+why, by)
		return
	}
	n.requests.again(r, shortestPace)
	n.requests.busy(r, by, why, nil)
}
