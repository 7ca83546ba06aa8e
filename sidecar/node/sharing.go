package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// sharing lets a request use the lease of a hold in which it is nested. Each hold of a lease is inside
// all older ones, and the lease ends with its last hold (DESIGN 3, Request 6; FC-33).
type sharing struct {
	*Node
	byLineage map[lineageKey]holdSet

	// devicesByOwner has the holds on devices, by the result of identifyOwner. deviceOwners is its inverse.
	devicesByOwner map[Binding]holdSet
	deviceOwners   map[*hold]Binding
}

// lineageKey is the lineage of a request, or of the lease that it shares, at one scope.
type lineageKey struct {
	lineage string
	scope   scope.Scope
}

func (h *hold) lineageKeys() [2]lineageKey {
	return [2]lineageKey{{h.request.Lineage, h.wanted.Scope}, {h.options.Lineage, h.wanted.Scope}}
}

func (n *sharing) indexHold(h *hold) {
	n.indexDeviceHold(h)
	for _, k := range h.lineageKeys() {
		if k.lineage != "" {
			addToSet(n.byLineage, k, h)
		}
	}
}

func (n *sharing) unindexHold(h *hold) {
	n.unindexDeviceHold(h)
	for _, k := range h.lineageKeys() {
		removeFromSet(n.byLineage, k, h)
	}
}

// findRelatedHold returns the oldest hold on the scope of h that fits, among those that enclose it by
// key or have a whole of its lineage. An heir finds none: it begins when the other hold has ended. A
// request for any device finds none either, and gets a device of its own, unless bindJobDevices has bound it.
func (n *sharing) findRelatedHold(h *hold, fits func(*hold) bool) (oldest *hold) {
	if h.request.Heir || h.wanted.Labels != "" {
		return nil
	}
	consider := func(other *hold) {
		isOlder := oldest == nil || other.number < oldest.number
		if other.request != h.request && isOlder && fits(other) {
			oldest = other
		}
	}
	for _, key := range h.request.enclosing {
		if other := n.holds.byKey[key]; other != nil && other.wanted.Scope == h.wanted.Scope {
			consider(other)
		}
	}
	for _, whole := range lease.Wholes(h.request.Lineage) {
		for other := range n.byLineage[lineageKey{whole, h.wanted.Scope}] {
			consider(other)
		}
	}
	return oldest
}

// findEnclosingHold finds a hold in which h is nested, and whose lease has the purpose and the units
// that h asks for. Without one, the authority decides about h.
func (n *sharing) findEnclosingHold(h *hold) *hold {
	return n.findRelatedHold(h, func(other *hold) bool {
		t := &other.term
		isWorking := other.stage.isHeld() && !t.Settling && t.SupersededBy == ""
		usable := isWorking && t.Purpose == h.term.Purpose
		return usable && hasEnoughUnits(&t.Grant, h.wanted.Units) && h.request.isInside(other)
	})
}

// hasEnoughUnits reports whether a grant has the units that a nested request asks for.
func hasEnoughUnits(g *ownership.Grant, units int) bool {
	if g.Fence == ownership.FenceToken || g.Shared { // checkSharedOptions refuses an ordinary request inside a shared lease
		return units <= 1
	}
	return g.Fence == ownership.FenceSlot && len(g.Slots.List()) >= units
}

// findOccupant finds a hold that may act under the lease of outer, and in which r is not nested.
func (n *sharing) findOccupant(r *request, outer *hold) *hold {
	for _, other := range n.holds.byLease[outer.lease] {
		if other.stage <= silencing && !r.isInside(other) {
			return other
		}
	}
	return nil
}

// findShareableHold finds a hold whose lease h can have now.
func (n *sharing) findShareableHold(h *hold) *hold {
	outer := n.findEnclosingHold(h)
	if outer == nil || checkSharedOptions(h, outer) != nil || n.findOccupant(h.request, outer) != nil {
		return nil
	}
	return outer
}

// rejectOrWaitForTurn reports whether r cannot go on, because of a lease that it would share: that
// lacks one of its options, another nested hold uses it, or it is not confirmed.
func (n *sharing) rejectOrWaitForTurn(r *request) bool {
	var occupant, unconfirmed *hold
	for _, h := range r.holds {
		outer := n.findEnclosingHold(h)
		if outer == nil {
			continue
		}
		if c := checkSharedOptions(h, outer); c != nil {
			n.requests.failRequest(r, c.reason, c.describe(outer), nil)
			return true
		}
		if occupant == nil {
			occupant = n.findOccupant(r, outer)
		}
		if n.suspension.awaitsVerdict(outer) {
			unconfirmed = outer
		}
	}
	switch {
	case occupant != nil:
		n.turns.awaitTurn(r, occupant)
	case unconfirmed != nil:
		n.turns.awaitVerdict(r, unconfirmed)
	}
	return occupant != nil || unconfirmed != nil
}

// shareLease gives h the lease of a hold that encloses it.
func (n *sharing) shareLease(h, outer *hold) {
	for _, other := range n.holds.byLease[outer.lease] {
		h.request.nestIn(other)
	}
	before := h.term
	h.setStage(outer.stage)
	n.holds.assignLease(h, outer.grant)
	h.shared = true
	h.request.omitsUnfenced = true
	h.term = outer.term
	h.term.Key, h.term.Holder = before.Key, before.Holder
	n.indexHold(h)
	n.limits.setLimitTimer(h)
	n.uses.setUseTimer(h)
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

// passOnSuccess leaves the success of h to a hold that keeps the lease. The release then records the
// ordinal, however that hold ends.
func (n *sharing) passOnSuccess(h, remaining *hold) {
	if h.hasLeaseSucceeded() && !remaining.sharerSucceeded {
		remaining.sharerSucceeded = true
		n.records.putHold(remaining)
	}
}

// LeaseOptions are the options with which a lease was requested from the authority. A request that
// shares the lease can repeat them, and cannot change them.
type LeaseOptions struct {
	Lineage     string          `json:"lineage,omitempty"`
	Ordinal     uint64          `json:"ordinal,omitempty"`
	Operation   lease.Operation `json:"operation,omitempty"`
	Reservation string          `json:"reservation,omitempty"`
	KeepFor     time.Duration   `json:"keep_for,omitempty"`
	IfKept      bool            `json:"if_kept,omitempty"`
	Confined    bool            `json:"confined,omitempty"`
	Protected   bool            `json:"protected,omitempty"` // the authority has said that nothing can supersede it

	KeepsDespiteFailure bool `json:"keep_despite_failure,omitempty"`

	Later lease.RequestOptions `json:"later,omitzero"` // only the decisive ones
}

func (h *hold) requestedOptions() LeaseOptions {
	r := h.request
	return LeaseOptions{
		Lineage:     r.Lineage,
		Ordinal:     r.Ordinal,
		Operation:   r.Operation,
		Reservation: h.wanted.Reservation,
		KeepFor:     r.KeepFor,
		IfKept:      r.IfKept,
		Confined:    r.Confined,
		Later:       r.Options.Decisive(),

		KeepsDespiteFailure: r.KeepsDespiteFailure,
	}
}

// optionConflict is an option that a shared lease cannot honour.
type optionConflict struct {
	reason  ownership.Reason
	option  string // with its value
	problem string // of the lease, and the next step
}

func (c *optionConflict) describe(outer *hold) string {
	return fmt.Sprintf("%s: this request would share the lease of %s on %s, which %s",
		c.option, outer.term.Holder, outer.term.Scope, c.problem)
}

// checkSharedOptions returns the first option of h that the lease of outer does not honour, or nil.
// Options that only say how to wait are honoured by awaitTurn. Freezes and closed scopes stop no holder,
// so Override and Patient have their effect.
func checkSharedOptions(h, outer *hold) *optionConflict {
	reject := func(option string, value any, problem string) *optionConflict {
		owner := "the run or request that has acquired it"
		if outer.request.Binding.Detach > 0 {
			owner = "`forgeyard acquire`"
		}
		return &optionConflict{
			reason:  ownership.Refused,
			option:  fmt.Sprint(option, " ", value),
			problem: problem + "; give the option to " + owner + " instead",
		}
	}
	want := h.requestedOptions()
	has := outer.options
	isUpgrade := outer.term.Grant.Shared && !want.Later.Shared
	want.Later.Shared = has.Later.Shared // an ordinary lease serves a shared request too
	// A nested request may repeat the keep of a detached hold only: a repeated acquire is released with the first.
	honoursKeep := want.KeepFor == has.KeepFor && outer.request.Binding.Detach != 0
	switch {
	case isUpgrade:
		return &optionConflict{ownership.Refused, "shared false", "was acquired with --shared, and cannot become an ordinary lease; add --shared, or release that lease first"}
	case h.wanted.Expected != nil && *h.wanted.Expected != outer.term.Epoch:
		return &optionConflict{
			reason:  ownership.Reason(lease.VersionConflict),
			option:  fmt.Sprint("expected_version ", *h.wanted.Expected),
			problem: fmt.Sprint("has the epoch ", outer.term.Epoch),
		}
	case has.Confined && !want.Confined: // the policy may require it
		return &optionConflict{ownership.Refused, "confined false", "was granted to a confined job; use `forgeyard run --confine`"}
	case want.Ordinal != 0 && want.Ordinal != has.Ordinal:
		return reject("ordinal", want.Ordinal, "was not acquired with this ordinal")
	case want.Ordinal != 0 && has.Operation.RollsBack() && !want.Operation.RollsBack():
		return &optionConflict{
			reason:  ownership.Refused,
			option:  fmt.Sprint("ordinal ", want.Ordinal),
			problem: "is a rollback, so a higher ordinal may have succeeded; add --operation rollback, or leave out the ordinal",
		}
	case want.Operation.Final() && !has.Operation.Final() && !has.Protected:
		return reject("operation", want.Operation, "may be superseded")
	case want.Reservation != "" && want.Reservation != has.Reservation:
		return reject("reservation", want.Reservation, "was not acquired with this reservation")
	case want.IfKept && !has.IfKept:
		return reject("if_kept", true, "was acquired without it")
	case want.KeepFor > 0 && !honoursKeep:
		return reject("keep_for", want.KeepFor, "does not end with this request")
	case want.KeepsDespiteFailure && !has.KeepsDespiteFailure:
		return reject("keep_despite_failure", true, "was acquired without it")
	case want.Later != (lease.RequestOptions{}) && want.Later != has.Later:
		return reject("options", formatOptions(want.Later), "was not acquired with these options")
	}
	return nil
}

// speaksForLease reports whether the success of h counts as the success of its lease. A nested hold must have asked
// for what a success records: the job around it may still fail.
func (h *hold) speaksForLease() bool {
	return !h.shared || h.request.Ordinal != 0 || h.request.KeepFor > 0
}

// A request must be proven to be nested in a hold (DESIGN 3, Request 6). An equal lineage
// does not show that: parallel jobs of a pipeline have one, and so has a retry beside its first attempt.

// isInside reports whether r is proven to be nested in the hold outer. Both have the same user, and
//
//   - r has presented the key of outer, or of a hold inside it; or
//   - r has the lineage of outer or a part of it, and the process of outer has started r's process; or
//   - r has a part of that lineage, and comes from the same process, or is a step of a detached hold.
//
// Only a key nests a request in a hold of another job.
func (r *request) isInside(outer *hold) bool {
	o := outer.request
	switch {
	case r == o || r.UID != o.UID:
		return false
	case slices.Contains(r.enclosing, outer.term.Key):
		return true
	case !lease.PartOf(r.Lineage, o.Lineage) || r.isOfAnotherJob(o):
		return false
	case r.Lineage == o.Lineage:
		return r.descendsFrom(o) && r.process() != o.process()
	default:
		return r.descendsFrom(o) || r.isStepOf(o)
	}
}

// isOfAnotherJob reports whether r and o are known to be of different jobs.
func (r *request) isOfAnotherJob(o *request) bool {
	bothKnown := r.Job != "" && o.Job != ""
	return bothKnown && !areOneJob(r.Job, o.Job)
}

// isStepOf reports whether r is of the job that has left o detached. If o has no job, as after
// --keep-on-failure, its lineage is all that names it. A request with an identity is judged by that alone.
func (r *request) isStepOf(o *request) bool {
	switch {
	case !o.isDetached():
		return false
	case o.Job != "":
		return r.Job.Includes(o.Job)
	}
	return r.Job == "" && r.Parent == ownership.Key{}
}

// isInsideDeviceHold reports whether r has presented the key of a hold on a device, or of one inside such a hold.
func (n *sharing) isInsideDeviceHold(r *request) bool {
	return slices.ContainsFunc(r.enclosing, func(key ownership.Key) bool {
		outer := n.holds.byKey[key]
		return outer != nil && outer.term.Scope.Kind() == scope.Device
	})
}

// descendsFrom reports whether the caller of r is the process of o, or a descendant of it.
func (r *request) descendsFrom(o *request) bool {
	return o.process().PID != 0 && slices.Contains(r.Callers, o.process())
}

// process returns the process for which a request holds its scopes. It is zero if that is unknown, and
// for a detached hold.
func (r *request) process() Process {
	switch {
	case r.Binding.PID != 0:
		return r.Binding.Process
	case r.Binding.Detach > 0 || len(r.Callers) == 0:
		return Process{}
	}
	return r.Callers[0]
}

// joinParent nests a new request in the hold whose key it presents. A request without a lineage gets the
// parent's, followed by a slash and the last ten characters of id.
func (n *sharing) joinParent(r *request, id string) {
	parent := n.enterParent(r)
	if parent != nil && r.Lineage == "" && parent.Lineage != "" {
		r.Lineage = parent.Lineage + "/" + id[len(id)-10:]
	}
}

// enterParent nests r in the hold whose key it presents, and in all that enclose that one. It returns the
// request of that hold, or nil if the user of r has none with that key.
func (n *sharing) enterParent(r *request) *request {
	parent := n.holds.byKey[r.Parent]
	if parent == nil || parent.request.UID != r.UID {
		return nil
	}
	for _, key := range parent.request.enclosing {
		if n.holds.byKey[key] != nil {
			r.enclosing = append(r.enclosing, key)
		}
	}
	for _, h := range parent.request.holds {
		r.enclosing = append(r.enclosing, h.term.Key)
	}
	return parent.request
}

// nestIn records that r is inside outer, for the requests that will present a key of r.
func (r *request) nestIn(outer *hold) {
	if !slices.Contains(r.enclosing, outer.term.Key) {
		r.enclosing = append(r.enclosing, outer.term.Key)
	}
}
