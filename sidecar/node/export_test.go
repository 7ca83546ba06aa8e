package node

// CountEntries counts what a node keeps about holds and requests.
func (n *Node) CountEntries() int {
	count := n.CountSharingEntries()
	count += len(n.holds.byKey) + len(n.holds.byLease)
	count += len(n.requests.byKey) + len(n.requests.byID) + len(n.requests.byCommand)
	count += len(n.claims.unopened) + len(n.limits.pending) + len(n.quiescence.active) + len(n.resetHooks.due)
	count += len(n.strays.leases) + len(n.queue.cancelling) + len(n.accounts.covers)
	count += len(n.versions.own) + len(n.records.continuations)
	for t := range n.timers.byKey {
		if t.hold != nil {
			count++
		}
	}
	return count
}

// CountSharingEntries counts the entries of the indexes for shared leases.
func (n *Node) CountSharingEntries() int {
	turns := len(n.turns.byOccupant) + len(n.turns.byEnclosing) + len(n.turns.unconfirmed)
	ties := len(n.ties.byProcess) + len(n.ties.byJob)
	jobs := len(n.jobs.runs) + len(n.jobs.all) + len(n.jobs.detached)
	return len(n.sharing.byLineage) + turns + ties + jobs
}

var DescribeQueued = describeQueued
