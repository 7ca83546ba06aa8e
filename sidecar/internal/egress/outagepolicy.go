package egress

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// allowsHeldConnection reports whether a connection under these leases may stay open beyond the hard deadline
// (DESIGN 4.9). A cut would block a scope under reconcile, and free accepts an overlap with the successor. But
// under clean only the cut stops the provider before the reset, and a policy that is not known may be clean.
// No connection may outlive a shared lease, because a deployment follows it without a check.
func allowsHeldConnection(leases []ownership.Term) bool {
	isReconciled := func(t ownership.Term) bool { return t.OnUncleanEnd == lease.ReconcileAfter }
	needsCut := func(t ownership.Term) bool {
		acceptsOverlap := t.OnUncleanEnd == lease.FreeAfter
		return t.Grant.Shared || !(isReconciled(t) || acceptsOverlap)
	}
	return slices.ContainsFunc(leases, isReconciled) && !slices.ContainsFunc(leases, needsCut)
}

// isHeldThroughOutage is allowsHeldConnection for the leases under which the call is recorded.
func (p *Permit) isHeldThroughOutage() bool {
	var terms []ownership.Term
	for _, l := range p.Leases() {
		terms = append(terms, l.Term())
	}
	return allowsHeldConnection(terms)
}

// IsHeldThroughOutage is allowsHeldConnection for the leases that a write would have now. It is for a read,
// which has a permit for only one of them.
func (c Call) IsHeldThroughOutage() bool {
	terms, lost := c.Gate.ListJobHolds(c.Hold, c.MayUse)
	return lost == nil && allowsHeldConnection(terms)
}
