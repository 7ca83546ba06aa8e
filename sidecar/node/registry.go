package node

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// lostRetention is how long a lost hold stays known, so that its caller learns why.
const lostRetention = time.Hour

// holds finds the holds of a node, and publishes their changes.
type holds struct {
	*Node
	// remembered has the holds of byKey that are only kept so that their callers learn of the loss.
	remembered holdSet

	lastNumber uint64
	byKey      map[ownership.Key]*hold
	byLease    map[string][]*hold // while the authority may count the lease
	changed    []*hold            // in this step
	jobChanged []*hold            // in this step; only the gate needs to know
}

func (n *holds) addHold(r *request, a ScopeRequest, t ownership.Term) *hold {
	n.lastNumber++
	h := &hold{number: n.lastNumber, request: r, wanted: a, term: t}
	r.holds = append(r.holds, h)
	n.byKey[t.Key] = h
	n.sharing.indexHold(h)
	n.markChanged(h)
	return h
}

// oldestFirst returns every hold, the oldest first. It is for events that concern all of them.
func (n *holds) oldestFirst() []*hold { return slices.SortedFunc(maps.Values(n.byKey), compareByAge) }

// findInStage returns a hold of a lease that is in one stage, or nil.
func (n *holds) findInStage(id string, s stage) *hold {
	for _, h := range n.byLease[id] {
		if h.stage == s {
			return h
		}
	}
	return nil
}

func (n *holds) assignLease(h *hold, g grant) {
	h.grant = g
	n.byLease[g.lease] = append(n.byLease[g.lease], h)
}

// unassignLease takes the lease from a hold, and its record from the disk.
func (n *holds) unassignLease(h *hold) {
	n.records.deleteHold(h)
	n.claims.stopClaiming(h)
	n.limits.untrackHold(h)
	n.byLease[h.lease] = slices.DeleteFunc(n.byLease[h.lease], func(other *hold) bool { return other == h })
	if len(n.byLease[h.lease]) == 0 {
		delete(n.byLease, h.lease)
	}
	n.plannedEnds.reviewLease(h.lease)
	if h.delegation != nil {
		n.timers.cancel(h, useTimeout)
		n.delegations.onLeaseUnassigned(h.delegation)
	}
	if h.lease != "" && h.reliance == unused {
		n.accounts.coverUnopened(h.lease)
	}
	h.grant = grant{}
	n.timers.cancel(h, refreshPolicy)
}

// finishHold ends a hold for which the authority counts nothing any more.
func (n *holds) finishHold(h *hold) {
	n.freezeDeadlines(h)
	n.sharing.unindexHold(h)
	n.unassignLease(h)
	n.turns.wakeWaiters(h)
	n.turns.wakeDeviceWaiters(h)
	n.timers.cancel(h, cutCalls)
	if h.term.State != ownership.Lost {
		n.setState(h, ownership.Unowned, h.term.Reason, h.term.Detail)
	}
	n.reportEnd(h)
	if h.term.State == ownership.Lost && !h.callerLeft {
		h.setStage(remembered)
		n.remembered[h] = true
		n.timers.set(h, forgetLoss, n.fromNow(lostRetention))
		return
	}
	n.removeHold(h)
}

// expireLostHold forgets a lost hold, unless its key is needed for the rest of its request.
func (n *holds) expireLostHold(h *hold) {
	if !n.buildNotice(h).Final {
		n.timers.set(h, forgetLoss, n.fromNow(lostRetention))
		return
	}
	n.removeHold(h)
}

func (n *holds) removeHold(h *hold) {
	h.setStage(gone)
	n.timers.cancel(h, forgetLoss)
	delete(n.byKey, h.term.Key)
	delete(n.remembered, h)
	n.requests.onHoldRemoved(h)
	n.markChanged(h)
	n.cutInFlight(h)
	n.work.Forget = append(n.work.Forget, h.term.Key)
}

// cutInFlight ends everything that is in flight under a hold.
func (n *holds) cutInFlight(h *hold) { n.work.Cut = append(n.work.Cut, h.term.Key) }

// freezeDeadlines fixes the deadlines of a hold, so that later renewals do not extend them.
func (n *holds) freezeDeadlines(h *hold) {
	if h.isRenewed() {
		h.term = n.currentTerm(h)
		h.reliance = lapsed
		n.markChanged(h)
	}
}

// currentTerm returns what the caller and the gate see of a hold.
func (n *holds) currentTerm(h *hold) ownership.Term {
	e := h.gateEntry()
	return e.Under(&n.trust.Trust)
}

// setState changes the state that the caller and the gate see.
func (n *holds) setState(h *hold, s ownership.State, why ownership.Reason, detail string) {
	from := n.currentTerm(h).State
	h.term.State = s
	h.term.Reason = why
	h.term.Detail = detail
	if s.IsHeld() {
		h.term.StoreFailure = ""
	}
	n.markChanged(h)
	n.reportChange(h, from)
}

func (n *holds) reportChange(h *hold, from ownership.State) {
	if t := n.currentTerm(h); t.State != from {
		n.addReport(Report{What: HoldChanged, From: from, Term: new(t)})
	}
}

// markChanged queues a hold for publishing, together with the first hold of its request.
func (n *holds) markChanged(h *hold) { n.changed = append(n.changed, h, h.request.holds[0]) }

// markJobChanged queues a hold for the gate, and tells its caller nothing.
func (n *holds) markJobChanged(h *hold) { n.jobChanged = append(n.jobChanged, h) }

// publishChanges hands the changes of a step to the gate and to the callers.
func (n *holds) publishChanges() {
	slices.SortFunc(n.changed, compareByAge)
	n.changed = slices.Compact(n.changed)
	for _, h := range n.changed {
		n.work.Tell = append(n.work.Tell, n.buildNotice(h))
	}
	n.changed = append(n.changed, n.jobChanged...)
	slices.SortFunc(n.changed, compareByAge)
	for _, h := range slices.Compact(n.changed) {
		if h.stage != gone {
			n.work.Publish = append(n.work.Publish, h.gateEntry())
		}
	}
	clear(n.changed)
	n.changed, n.jobChanged = n.changed[:0], nil
}

func (n *holds) buildNotice(h *hold) Notice {
	out := Notice{
		Term:           h.showPause(n.currentTerm(h)),
		Final:          h.isFinal(),
		Offer:          h.stage == offered,
		Sent:           h.stage >= returning,
		Keeps:          h.keeps,
		Grace:          h.request.Grace,
		CarriesSuccess: slices.ContainsFunc(h.holdsForKey(), (*hold).carriesSuccess),
	}
	if h.request.Binding.Client != "" {
		out.KeepAliveInterval = n.clients.keepAliveInterval()
	}
	if h != h.request.holds[0] {
		return out
	}
	out.OutlastsSilence = h.stage.isHeld() && n.clients.outlastsSilence(h.request)
	out.More = slices.Grow(out.More, len(h.request.holds)-1)
	for _, other := range h.request.holds[1:] {
		out.More = append(out.More, other.showPause(n.currentTerm(other)))
		out.Final = out.Final && other.isFinal()
		out.Offer = out.Offer || other.stage == offered
		out.Sent = out.Sent && other.stage >= returning
	}
	return out
}

// EndedHold is the last state of a hold that its caller has owned. The node forgets it. Whoever runs
// the node keeps it, so that a late retry of the acquire or the release gets its first result.
type EndedHold struct {
	Number    uint64      `json:"number"` // orders the records; set by whoever keeps them
	UID       uint32      `json:"uid"`
	CommandID string      `json:"command_id,omitempty"` // only in the first hold of a request
	Asked     string      `json:"asked,omitempty"`      // as in HoldRecord
	Lineage   string      `json:"lineage,omitempty"`
	Succeeded bool        `json:"succeeded,omitempty"` // of its release
	HandOnTo  string      `json:"hand_on_to,omitempty"`
	Terms     []EndedTerm `json:"terms"` // its own, and then those that its key stands for
}

// EndedTerm is what is kept of an ownership.Term.
type EndedTerm struct {
	Key       string           `json:"key"`
	Scope     scope.Scope      `json:"scope"`
	Holder    lease.Holder     `json:"holder"`
	Purpose   lease.Purpose    `json:"purpose,omitempty"`
	Lease     string           `json:"lease"`
	Epoch     epoch.Epoch      `json:"epoch"`
	State     ownership.State  `json:"state"`
	Reason    ownership.Reason `json:"reason"`
	Detail    string           `json:"detail,omitempty"`
	Cause     string           `json:"cause,omitempty"`
	Successor *lease.Summary   `json:"successor,omitempty"`
	Labels    device.Labels    `json:"labels,omitempty"`
	Shared    bool             `json:"shared,omitempty"`

	BlockNotice string `json:"block_notice,omitempty"`
}

func toEndedTerm(t ownership.Term) EndedTerm {
	return EndedTerm{
		Key:       t.Key.Secret(),
		Scope:     t.Scope,
		Holder:    t.Holder,
		Purpose:   t.Purpose,
		Lease:     t.Lease,
		Epoch:     t.Epoch,
		State:     t.State,
		Reason:    t.Reason,
		Detail:    t.Detail,
		Cause:     t.Cause,
		Successor: t.Successor,
		Labels:    t.Grant.Labels,
		Shared:    t.Grant.Shared,

		BlockNotice: t.BlockNotice,
	}
}

func (t EndedTerm) toTerm(uid uint32) ownership.Term {
	key, _ := ownership.ParseKey(t.Key) // it was written by Secret
	return ownership.Term{
		Key:       key,
		Scope:     t.Scope,
		Holder:    t.Holder,
		UID:       uid,
		Purpose:   t.Purpose,
		Lease:     t.Lease,
		Epoch:     t.Epoch,
		State:     t.State,
		Reason:    t.Reason,
		Detail:    t.Detail,
		Cause:     t.Cause,
		Successor: t.Successor,
		Grant:     ownership.Grant{Labels: t.Labels, Shared: t.Shared},

		BlockNotice: t.BlockNotice,
	}
}

func (EndedHold) change() {}

// reportEnd adds the last state of h to Work.Ended. If h is the last hold of its request to end, it adds the
// first hold again, whose record stands for the whole request.
func (n *holds) reportEnd(h *hold) {
	if h.term.Deadline == 0 { // it was never owned, so a retry may ask again
		return
	}
	n.work.Ended = append(n.work.Ended, n.toEndedHold(h))
	first := h.request.holds[0]
	firstEndedEarlier := first != h && first.stage >= remembered
	if firstEndedEarlier && n.buildNotice(first).Final {
		n.work.Ended = append(n.work.Ended, n.toEndedHold(first))
	}
}

func (n *holds) toEndedHold(h *hold) EndedHold {
	r := h.request
	last := n.buildNotice(h)
	e := EndedHold{UID: r.UID, Succeeded: h.ending.Succeeded, HandOnTo: h.ending.HandOnTo}
	if h == r.holds[0] && r.CommandID != "" {
		e.CommandID = r.CommandID
		e.Asked = r.storedDigest
		e.Lineage = r.Lineage
	}
	for _, t := range append([]ownership.Term{last.Term}, last.More...) {
		e.Terms = append(e.Terms, toEndedTerm(t))
	}
	return e
}

// ReplayAcquire returns the result for a request with the command id of the hold: its end, and never
// a new lease. Errors: *CommandIDError.
func (e *EndedHold) ReplayAcquire(again Request) (Notice, error) {
	if !e.matchesRetry(again) {
		return Notice{}, &CommandIDError{CommandID: e.CommandID, Scope: e.Terms[0].Scope.String()}
	}
	n := e.toNotice()
	n.Detail = fmt.Sprintf("command_id %s had it with epoch %s, and that hold has ended (%s%s); use a new ULID to acquire it again",
		e.CommandID, n.Epoch, n.Reason, reasonSuffix(n.Detail))
	return n, nil
}

// matchesRetry reports whether again asks for the same. A record without a digest matches any request.
func (e *EndedHold) matchesRetry(again Request) bool {
	if !again.hasLineage(e.Lineage) {
		return false
	}
	return e.Asked == "" || e.Asked == again.digest()
}

// ReplayRelease returns the result of the release of the hold, or its loss. It fails with ErrNoHold if
// no release has ended the hold, or if again adds a success or a successor that its first attempt lacked.
func (e *EndedHold) ReplayRelease(again Ending) (Notice, error) {
	n := e.toNotice()
	if n.State == ownership.Lost {
		return n, nil
	}
	if !n.Reason.IsResultOfRelease() {
		return Notice{}, fmt.Errorf("%w: it had ended before its release (%s)", ErrNoHold, n.Reason)
	}
	addsSuccess := again.Succeeded && !e.Succeeded
	addsSuccessor := again.HandOnTo != "" && again.HandOnTo != e.HandOnTo && n.Reason != ownership.NoSuccessor
	if addsSuccess || addsSuccessor {
		return Notice{}, fmt.Errorf("%w: it was released already, without this succeeded or hand_on_to", ErrNoHold)
	}
	return n, nil
}

func (e *EndedHold) toNotice() Notice {
	terms := make([]ownership.Term, len(e.Terms))
	for i, t := range e.Terms {
		terms[i] = t.toTerm(e.UID)
	}
	return Notice{Term: terms[0], More: terms[1:], Final: true, Sent: true}
}
