package ownership

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

// AllowsHeldConnection reports whether a connection under these leases may stay open beyond the hard deadline
// (DESIGN 4.9). One of them must keep its successor waiting. Under free only the cut stops the provider, but
// that policy accepts an overlap. No connection may outlive a shared lease, because a deployment follows it
// without a check.
func AllowsHeldConnection(leases ...Term) bool {
	needsCut := func(t Term) bool {
		acceptsOverlap := t.OnUncleanEnd == lease.FreeAfter
		return t.Grant.Shared || !(t.delaysSuccessor() || acceptsOverlap)
	}
	return slices.ContainsFunc(leases, Term.delaysSuccessor) && !slices.ContainsFunc(leases, needsCut)
}

// delaysSuccessor reports whether the authority waits for a check or for the grace, if the node stays silent.
func (t Term) delaysSuccessor() bool {
	return t.OnUncleanEnd == lease.ReconcileAfter || t.OnUncleanEnd == lease.CleanAfter
}

// HeldUntil returns when a held connection must have ended, even if the sidecar is paused. It is zero if no reset
// follows by itself.
func (t Term) HeldUntil() boottime.Instant {
	if t.OnUncleanEnd != lease.CleanAfter {
		return 0
	}
	return max(t.Deadline, t.GraceUntil)
}
