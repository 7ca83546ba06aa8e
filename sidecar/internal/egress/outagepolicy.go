package egress

import "github.com/forgeyard/concurrency/sidecar/ownership"

// isHeldThroughOutage is ownership.AllowsHeldConnection for the leases under which the call is recorded.
func (p *Permit) isHeldThroughOutage() bool {
	var terms []ownership.Term
	for _, l := range p.Leases() {
		terms = append(terms, l.Term())
	}
	return ownership.AllowsHeldConnection(terms...)
}

// IsHeldThroughOutage is the same for the leases that a write would have now. It is for a read,
// which has a permit for only one of them.
func (c Call) IsHeldThroughOutage() bool {
	terms, lost := c.Gate.ListJobHolds(c.Hold, c.MayUse)
	return lost == nil && ownership.AllowsHeldConnection(terms...)
}
