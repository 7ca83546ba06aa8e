package lease

import "slices"

// MayCheck reports whether the check of a job may reopen a scope (DESIGN 5.9). The scope must be blocked,
// and its policy must allow checks. Every node that held the scope must have reported that its work has
// stopped. The confirmation of an effect is no such report, because the node may still send that effect.
//
// silent is true if some node has not reported since a data loss.
func (f Facts) MayCheck(p Policy, r Record, unsettled []Lease, silent bool) bool {
	policyAllows := p.AllowCheck && p.OnUncleanEnd == ReconcileAfter
	if !policyAllows || r.State != Blocked {
		return false
	}
	if f.AwaitsOperator(r) {
		return false
	}
	awaitsReport := func(l Lease) bool { return !l.Accounted }
	if silent || slices.ContainsFunc(unsettled, awaitsReport) {
		return false
	}
	// After a takeover, nodes of the other site may still act.
	d := f.domainOf(r.Scope)
	predatesTakeover := d != nil && r.Epoch.Generation() < d.Unseen
	if predatesTakeover || f.isInDoubtSinceTakeover(p, r, unsettled) {
		return false
	}
	return true
}

// isInDoubtSinceTakeover reports whether the scope may be unchecked since a takeover. One lease for work
// from after the takeover removes the doubt, because it proves that somebody has checked the scope.
func (f Facts) isInDoubtSinceTakeover(p Policy, r Record, unsettled []Lease) bool {
	inDoubt := f.mayBeUncheckedSinceTakeover(p, r, Lease{})
	for _, l := range unsettled {
		inDoubt = inDoubt && f.mayBeUncheckedSinceTakeover(p, r, l)
	}
	return inDoubt
}
