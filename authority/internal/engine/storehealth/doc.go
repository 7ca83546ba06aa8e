// Package storehealth judges the store by the transactions that jobs, nodes and operators wait for. The engine
// feeds a [Tracker], and the doctor and the node API read its [Status]. A [History] keeps nodes from being blamed
// for the store, or for an outage that most of them have shared. The package never calls the store, and no decision about a lease reads its results.
//
// # Guarantees
//
//   - A request that still waits counts, also behind background work (TestTracker_ReportsRequestThatStillWaits).
//   - Refusals, bad requests, cancels and background work are no failures (TestTracker_IgnoresWhatIsNoFaultOfTheStore).
//   - A failed grant is cleared by a grant, by its own retry, by the end of an outage, or after a minute
//     (TestTracker_ClearsFailedGrant).
//   - A node that was late before the store failed, or stays late after it, is not excused (TestHistory_AssessNode).
//   - From three nodes on, a period that most of them have shared is excused, also after a restart of the replica.
//     A longer one is not, nor a node that is still silent (TestHistory_SharedOutage).
//
// # Not guaranteed
//
// That a fault is found before a request meets it. The failures of the store are only in memory, so a replica
// that has restarted excuses no earlier period of one or two nodes. A node that has stopped since an outage is no
// witness for it or against it.
package storehealth
