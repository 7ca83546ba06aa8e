// Package connections knows the nodes that are connected to this replica, and carries hints and
// questions to them.
//
// Guarantees: Nudge never blocks, and keeps only the newest version for each connection.
// Inspect asks all nodes in parallel, each with its own deadline, and names the nodes that
// did not respond. The end of an idempotency key costs only as much as it has watchers, and watches
// that nobody renews take bounded memory (TestWatchKey_ForgetsOnlyWatchesThatAreNotRenewed).
//
// Not guaranteed: that a nudge arrives. Nothing depends on it, because the next heartbeat
// carries the same version (DESIGN 3, Session 5).
package connections
