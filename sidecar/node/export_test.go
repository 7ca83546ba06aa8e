package node

// Remembered counts what a node keeps about holds and requests.
func (n *Node) Remembered() int {
	count := len(n.holds.byKey) + len(n.holds.byLease) + len(n.requests.byKey) + len(n.requests.byID) + len(n.requests.byCommand) +
		len(n.sharing.byOperation) + len(n.claims.unopened) + len(n.limits.pending) + len(n.quiescence.active) + len(n.resetHooks.due) +
		len(n.strays.leases) + len(n.queue.cancelling) + len(n.accounts.covers) + len(n.versions.own) + len(n.records.continuations)
	for t := range n.timers.byKey {
		if t.hold != nil {
			count++
		}
	}
	return count
}
