package lease

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Shared leases hold an exclusive scope together. The only other lease with a slot beside them is the keep of their
// own pipeline. Their jobs promise not to change the scope. So a shared lease has no fencing token, and its end
// leaves nothing to check.

// FirstSharedSlot is above every capacity. A shared lease takes one slot from here on, so each rule that does not
// know such leases counts it as a holder.
// Data 0.7: that release therefore grants no ordinary lease beside a stored shared one.
const FirstSharedSlot = 1 << 20

// MaxSharedHolders limits the shared leases of a scope, because each decision on the scope reads all of them.
const MaxSharedHolders = 1000

// IsShared reports whether l holds its scope beside other shared leases.
func (l Lease) IsShared() bool { return len(l.Slots) == 1 && l.Slots[0] >= FirstSharedSlot }

// MarkShared adds the mode to the name of a holder, if its lease or request is shared.
func MarkShared(name string, isShared bool) string {
	if isShared {
		return name + " (shared)"
	}
	return name
}

// hasOrdinarySlot reports whether l excludes shared leases, except those that it admits as a keep.
func (l Lease) hasOrdinarySlot() bool { return l.Units() > 0 && !l.IsShared() }

// admitsShared is the one exception of I1: l is a keep, and other is a shared lease that was granted to its
// pipeline during that keep. Nothing acts under a keep, so no write of an owner overlaps with the shared job.
func (l Lease) admitsShared(other Lease) bool {
	return other.IsShared() && l.KeptFor(other.Lineage) && other.Epoch > l.Epoch
}

// withoutAdmittingKeep leaves out a keep that has shared leases beside it, if it admits all of them.
func withoutAdmittingKeep(leases []Lease) []Lease {
	at := slices.IndexFunc(leases, Lease.IsKeep)
	if at < 0 || !slices.ContainsFunc(leases, Lease.IsShared) {
		return leases
	}
	isExcluded := func(l Lease) bool { return l.IsShared() && !leases[at].admitsShared(l) }
	if slices.ContainsFunc(leases, isExcluded) {
		return leases
	}
	return slices.Concat(leases[:at], leases[at+1:])
}

// isShared ignores the option of a request to reconcile or to clean, which always needs the whole scope.
func (r AcquireRequest) isShared() bool { return r.Options.Shared && r.Purpose == Work }

// ForLease returns the policy that applies to l. A shared lease ends as under free, whatever its scope has.
func (p Policy) ForLease(l Lease) Policy {
	if l.IsShared() {
		p.OnUncleanEnd = FreeAfter
		p.ResetHook = NoResetHook
	}
	return p
}

// pickSharedSlot is pickFreeSlots for a shared request.
func (c Case) pickSharedSlot() (taken []int, ok bool) {
	if slices.ContainsFunc(c.Leases, Lease.hasOrdinarySlot) {
		return nil, false
	}
	if c.isAtSharedLimit() {
		return nil, false
	}
	slot := FirstSharedSlot
	if hidden := c.hidden.listSlots(); len(hidden) > 0 {
		if !c.hidden.areShared() {
			return nil, false
		}
		slot = hidden[len(hidden)-1] + 1
	}
	for i := range c.Leases {
		if l := &c.Leases[i]; l.IsShared() {
			slot = max(slot, l.Slots[0]+1)
		}
	}
	return []int{slot}, true
}

func (c Case) isAtSharedLimit() bool {
	holders := 0
	for i := range c.Leases {
		if c.Leases[i].IsShared() {
			holders++
		}
	}
	if c.hidden.areShared() {
		holders += len(c.hidden.slots)
	}
	return holders >= MaxSharedHolders
}

// describeSharedLimit says that r has to wait for the limit of shared holders, or returns "".
func (c Case) describeSharedLimit(r AcquireRequest) string {
	if !r.isShared() || !c.isAtSharedLimit() {
		return ""
	}
	return fmt.Sprintf("the scope is at its limit of %d shared holders, so one of them has to end first", MaxSharedHolders)
}

// checkShared refuses a shared request that no wait can help.
func (r AcquireRequest) checkShared(p Policy, c Case) *Answer {
	if !r.isShared() {
		return nil
	}
	problem := p.describeSharingObstacle(c.Scope.Scope)
	if problem == "" && r.Beside {
		problem = "the mode allow-parallel waits for no deployment; leave that mode out"
	}
	if _, isKept := c.findKeepFor(r); problem == "" && isKept && !r.IfKept {
		problem = "the scope is kept for this pipeline; add --if-kept to run beside the keep, or use `forgeyard give-back` first"
	}
	if problem == "" {
		return nil
	}
	return new(newRejection(InvalidRequest, "shared: "+problem))
}

// describeSharingObstacle says why s admits no shared leases and what to do instead, or returns "".
func (p Policy) describeSharingObstacle(s scope.Scope) string {
	switch {
	case s.Kind() == scope.Device:
		return "a device has one user at a time; acquire it without shared"
	case p.Requirement == Capacity:
		return "the scope has a capacity; ask for units instead, or use a scope with `requirement: exclusive`"
	case p.Requirement != Exclusive || p.Mode == ModeAllowParallel:
		return "the policy lets all jobs run side by side, so no deployment would wait; use a scope with `requirement: exclusive` and `mode: queue`"
	case p.OnUncleanEnd == CleanAfter:
		return "the scope is reset after each job (`on_unclean_end: clean`); acquire it without shared"
	case p.ConfirmEach:
		return "the policy confirms each write (`confirm: per-effect`); acquire it without shared"
	}
	return ""
}
