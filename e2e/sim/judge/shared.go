package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// The judge takes a lease for shared if its node has asked for that. It does not read the slot of the lease.

// AsksForSharing notes that these leases are requested as shared ones.
func (j *Judge) AsksForSharing(leases []string) {
	j.changeRequests(leases, func(r *request) { r.isShared = true })
}

// IsShared reports whether g was requested as a shared lease.
func (g *Grant) IsShared() bool { return g.isShared }

// IsReconciled reports whether an unclean end of g blocks its scope until somebody has checked it.
func (g *Grant) IsReconciled() bool {
	return !g.isShared && g.judge.Reconciles(g.lease.Scope)
}

// isOfOtherMode reports whether one of two holders is shared, and the other is not.
func (g *Grant) isOfOtherMode(other *Grant) bool {
	return g.isShared != other.isShared && len(g.lease.Slots) > 0 && len(other.lease.Slots) > 0
}

// mustFollow reports whether the new grant g may begin only when earlier has ended, because of their modes.
func (g *Grant) mustFollow(earlier *Grant) bool {
	return g.isOfOtherMode(earlier) && !g.mayJoinKeep(earlier)
}

// checkModesApart judges I1: no shared lease is held beside an ordinary one, except beside the keep of its pipeline.
func (j *Judge) checkModesApart(g *Grant) {
	if at := slices.IndexFunc(g.ledger.held, g.mustFollow); at >= 0 {
		j.Break("I1", "%s is granted while %s has not ended, and only one of them is shared", g, g.ledger.held[at])
	}
	if g.isShared && len(g.lease.Slots) == 0 {
		j.Break("I1", "%s is shared, and keeps no ordinary lease out", g)
	}
	if g.isShared && len(g.ledger.held) > 0 {
		j.notes.Count(story.SharedTogether)
	}
	if g.isShared && len(j.requests[g.lease.ID].leases) > 1 {
		j.notes.Count(story.SharedSet)
	}
}

// succeedOtherMode makes g the successor of the earlier grants of the other mode. Shared leases never replace each
// other, nor the keep of their pipeline. So Acts finds each write of a shared job after the grant of an ordinary lease.
func (of *ledger) succeedOtherMode(g *Grant) {
	for _, earlier := range of.all {
		if earlier.successor == nil && g.mustFollow(earlier) {
			earlier.successor = g
			g.judge.notes.Count(story.ModeChanged)
		}
	}
}

// checkSharedEnd judges the end of a shared lease: it keeps no scope closed.
func (j *Judge) checkSharedEnd(g *Grant) {
	wasRestored := len(g.lease.Slots) == 0 // a node has reported it after a data loss, and that report has no mode
	if g.isShared && g.lease.Unsettled && !wasRestored {
		j.Break("shared", "%s is shared, and its end blocks the scope", g)
	}
}

// shortestTTL is below that of every simulated session.
const shortestTTL = 5 * time.Second

// isAwaited reports whether the next holder has to wait for the process. It waits for that of a shared lease only
// while the node of the process renews its session.
func (s *Survivor) isAwaited() bool {
	return !s.Grant.isShared || s.Grant.endedAt-s.lastContactAt < shortestTTL
}
