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
	byOperation map[operationKey]holdSet
}

// operationKey is the family or the lineage of a request, at one scope.
type operationKey struct {
	name  string
	scope scope.Scope
}

func (h *hold) operationKeys() []operationKey {
	out := []operationKey{{h.request.family, h.wanted.Scope}}
	if h.request.Lineage != "" {
		out = append(out, operationKey{h.request.Lineage, h.wanted.Scope})
	}
	return out
}

func (n *sharing) indexHold(h *hold) {
	for _, op := range h.operationKeys() {
		if n.byOperation[op] == nil {
			n.byOperation[op] = holdSet{}
		}
		n.byOperation[op][h] = true
	}
}

func (n *sharing) unindexHold(h *hold) {
	for _, op := range h.operationKeys() {
		if delete(n.byOperation[op], h); len(n.byOperation[op]) == 0 {
			delete(n.byOperation, op)
		}
	}
}

// assignOperation sets the family and lineage of a request. A request that presents the key of a
// hold is a part of that hold's operation.
func (n *sharing) assignOperation(r *request) {
	id := n.newID()
	r.family = cmp.Or(r.Lineage, id)
	if parent := n.holds.byKey[r.Parent]; parent != nil && parent.request.UID == r.UID {
		part := "/" + id[len(id)-10:]
		r.family = parent.request.family + part
		if r.Lineage == "" && parent.request.Lineage != "" {
			r.Lineage = parent.request.Lineage + part
		}
	}
}

// findOldestHold returns the oldest hold that fits, among the holds on the scope of h whose
// operation contains name. An heir finds none: it begins when the other hold has ended.
func (n *sharing) findOldestHold(h *hold, name string, fits func(*hold) bool) (oldest *hold) {
	if h.request.Heir {
		return nil
	}
	for _, whole := range lease.Wholes(name) {
		for other := range n.byOperation[operationKey{whole, h.wanted.Scope}] {
			if other.request != h.request && (oldest == nil || other.number < oldest.number) && fits(other) {
				oldest = other
			}
		}
	}
	return oldest
}

// canShareWith reports whether r may share what other holds. Two parts of one operation exclude each other.
// A request that makes or demands a keep needs a lease of its own.
func (r *request) canShareWith(other *request) bool {
	return !r.usesKeep() && r.UID == other.UID && lease.PartOf(r.family, other.family)
}

func (n *sharing) findShareableHold(h *hold) *hold {
	return n.findOldestHold(h, h.request.family, func(other *hold) bool {
		t := &other.term
		usable := other.stage.isHeld() && !t.Settling && t.Purpose == h.term.Purpose
		enough := t.Grant.Fence == ownership.FenceToken || t.Grant.Fence == ownership.FenceSlot && len(t.Grant.Slots.List()) >= h.wanted.Units
		return h.request.canShareWith(other.request) && usable && enough && (h.wanted.Expected == nil || *h.wanted.Expected == t.Epoch)
	})
}

// shareLease gives h the lease of another hold of its operation.
func (n *sharing) shareLease(h, shared *hold) {
	before := h.term
	h.setStage(shared.stage)
	n.holds.assignLease(h, shared.grant)
	h.shared, h.term = true, shared.term
	h.term.Key, h.term.Holder = before.Key, before.Holder
	n.limits.setLimitTimer(h)
	n.records.putHold(h)
	n.holds.markChanged(h)
	n.holds.reportChange(h, before.State)
}

// findRemainingSharer finds a hold that keeps the lease of h when h ends.
func (n *sharing) findRemainingSharer(h *hold) *hold {
	for _, other := range n.holds.byLease[h.lease] {
		if other != h && other.stage <= silencing {
			return other
		}
	}
	return nil
}

// waitForOwnOperation makes a request wait for its own operation on this node if it has to, and
// reports whether it did. The authority would reject the request as a self-deadlock.
func (n *sharing) waitForOwnOperation(r *request) bool {
	for _, h := range r.sent {
		if before := n.findReleasingHold(h); before != nil {
			n.awaitRelease(r, before)
			return true
		}
	}
	if slices.ContainsFunc(r.sent, n.hasEarlierRequest) {
		n.requests.retryAfter(r, minRetryDelay)
		return true
	}
	return false
}

// hasEarlierRequest reports whether an earlier request of the operation asks for what h could share then.
func (n *sharing) hasEarlierRequest(h *hold) bool {
	return nil != n.findOldestHold(h, h.request.family, func(other *hold) bool {
		ahead := other.stage.isUnopened() && other.number < h.number && !other.request.Heir
		return ahead && h.request.canShareWith(other.request) && (h.request.Wait > 0 || other.request.queueState == unqueued)
	})
}

// findReleasingHold finds a hold of the operation that has ended and still counts: its calls settle, or a reset
// hook runs.
func (n *sharing) findReleasingHold(h *hold) *hold {
	return n.findOldestHold(h, h.request.Lineage, func(other *hold) bool {
		return other.stage.isClosed() && other.reliance != orphaned && lease.PartOf(h.request.Lineage, other.request.Lineage)
	})
}

func (n *sharing) awaitRelease(r *request, before *hold) {
	const why = "another run of the same operation is releasing it"
	t := &before.term
	by := &lease.Summary{Scope: t.Scope, Lease: t.Lease, Holder: t.Holder, Node: n.cfg.Node, Epoch: t.Epoch, State: lease.Live, Since: before.since, Alive: true}
	if r.Wait <= 0 {
		n.requests.failRequest(r, ownership.Refused, "the scope is busy: "+why, by)
		return
	}
	n.requests.retryAfter(r, minRetryDelay)
	n.requests.markBusy(r, by, why, nil)
}
