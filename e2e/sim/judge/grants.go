package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// checkSlotsFree judges I1: the slots of a grant exist, and nobody holds them.
func (j *Judge) checkSlotsFree(g *Grant) {
	for _, slot := range g.lease.Slots {
		if slot >= g.ledger.policy.Slots() {
			j.Break("I1", "%s exceeds the capacity", g)
		}
		for _, other := range g.ledger.held {
			if slices.Contains(other.lease.Slots, slot) {
				j.Break("I1", "%s is granted while %s has not ended", g, other)
			}
		}
	}
}

// checkEpoch judges I2: no epoch is issued twice, and those of a slot rise.
func (j *Judge) checkEpoch(g *Grant) {
	for _, earlier := range slices.Concat(g.ledger.all, g.ledger.undone) {
		was, is := earlier.lease.Epoch, g.lease.FirstEpoch()
		fallsInSlot := was > is && earlier.overlaps(g)
		if !earlier.unrecorded && (was == is || fallsInSlot) {
			j.Break("I2", "%s has epoch %d, and %s had %d", g, is, earlier, was)
		}
	}
}

func (g *Grant) overlaps(other *Grant) bool {
	return slices.ContainsFunc(g.lease.Slots, func(slot int) bool { return slices.Contains(other.lease.Slots, slot) })
}

func containsLease(leases []lease.Lease, id string) bool {
	return slices.ContainsFunc(leases, func(l lease.Lease) bool { return l.ID == id })
}

// request is what a node has asked for.
type request struct {
	leases                  []string
	heir, ifKept, overrides bool
	checksFor               []scope.Scope // of the job whose check it is
}

// Asked notes the leases that one request asks for.
func (j *Judge) Asked(leases []string, heir bool) {
	for _, id := range leases {
		j.requests[id] = request{leases: leases, heir: heir}
	}
}

// DemandsKeep notes that these leases are for a job that must find nobody in between.
func (j *Judge) DemandsKeep(leases []string) {
	j.changeRequests(leases, func(r *request) { r.ifKept = true })
}

// OverridesFreezes notes that freezes do not apply to these leases.
func (j *Judge) OverridesFreezes(leases []string) {
	j.changeRequests(leases, func(r *request) { r.overrides = true })
}

func (j *Judge) changeRequests(leases []string, change func(*request)) {
	for _, id := range leases {
		r := j.requests[id]
		change(&r)
		j.requests[id] = r
	}
}

// checkAllScopesGranted judges I8: the transaction of a grant grants the rest of its request too.
func (j *Judge) checkAllScopesGranted(g *Grant, with []lease.Lease) {
	for _, id := range j.requests[g.lease.ID].leases {
		if !containsLease(with, id) {
			j.Break("I8", "%s is granted without the other scopes of its request", g)
		}
	}
}

// AllowsCleanup reports whether the policy of a scope lets a superseded holder call until it releases.
func (j *Judge) AllowsCleanup(s scope.Scope) bool { return j.policy(s).SupersedeCleanup }

// Reconciles reports whether an unclean end blocks s until somebody has checked it.
func (j *Judge) Reconciles(s scope.Scope) bool {
	return j.policy(s).OnUncleanEnd == lease.ReconcileAfter
}
