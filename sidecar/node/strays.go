package node

import "github.com/forgeyard/concurrency/shared/lease"

// strays releases leases that belong to no hold: what a previous process has left, and grants that
// nobody waits for any more.
type strays struct {
	*Node
	leases map[string]lease.Lease // the leases that are being released
	failed map[string]bool        // releases that the next set may show to be owed still
}

// releaseIfStray releases a lease of the session if it is a stray one.
func (n *strays) releaseIfStray(l *lease.Lease) {
	earlier, known := n.leases[l.ID]
	if known && earlier.Epoch != l.Epoch { // granted again after a restore
		n.sets.fetchAfterHeartbeat()
	}
	if known || len(n.holds.byLease[l.ID]) > 0 || n.session.id == "" {
		return
	}
	if n.delegations.byID[l.ID] != nil { // a delegation is given back later, when no job uses it
		return
	}
	n.leases[l.ID] = *l
	n.requestEffectCount(Count{Lease: l.ID, purpose: toGiveBack})
}

// retryFailedReleases releases again what a set still lists, also one that the node's own changes
// have overtaken.
func (n *strays) retryFailedReleases(set *Set) {
	for i := range set.Leases {
		if l := &set.Leases[i].Lease; n.failed[l.ID] {
			n.releaseIfStray(l)
		}
	}
	clear(n.failed)
}

func (n *strays) sendRelease(id string, q lease.Quiescence) {
	l, ok := n.leases[id]
	if !ok {
		return
	}
	q.Partial = q.Partial && l.State != lease.Granted           // nothing has run under a grant that was not claimed
	q.Partial = q.Partial || n.results.hasUnrecordedFailure(id) // a clean end would open the scope
	why := lease.CallerGone
	if l.EndReason == lease.Released { // by a request that has ended cleanly
		why = l.EndReason
	}
	ending := Ending{Succeeded: n.accounts.hasSucceeded(&l)}
	n.session.sendCommand(Command{Release: &ReleaseCommand{LeaseRef: leaseToRef(&l), Why: why, Quiescence: q, Ending: ending}})
}

func (n *strays) onSessionEnded() { clear(n.leases) }
