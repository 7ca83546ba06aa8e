package node

// Remembered counts what a node keeps about holds and requests.
func (n *Node) Remembered() int {
	count := len(n.holds.byKey) + len(n.holds.byLease) + len(n.requests.byKey) + len(n.requests.byID) + len(n.requests.byCommand) +
		n.RememberedOfSharing() + len(n.claims.unopened) + len(n.limits.pending) + len(n.quiescence.active) + len(n.resetHooks.due) +
		len(n.strays.leases) + len(n.queue.cancelling) + len(n.accounts.covers) + len(n.versions.own) + len(n.records.continuations)
	for t := range n.timers.byKey {
		if t.hold != nil {
			count++
		}
	}
	return count
}

// RememberedOfSharing counts the entries of the indexes for shared leases.
func (n *Node) RememberedOfSharing() int {
	return len(n.sharing.byLineage) + len(n.turns.byOccupant) + len(n.turns.byEnclosing) + len(n.turns.unconfirmed) + len(n.ties.byProcess) + len(n.ties.byJob)
}
