// Package joblisten lets the listeners of the sidecar also accept connections in the network namespace of
// a job, on a socket that the job has passed. Package jobnet is the job's side.
//
// The sidecar serves such a connection itself, like one of its own machine. So the gate, the cut at a loss
// and the outcomes are the same.
//
// # Guarantees
//
//   - A connection counts as the user who has passed the socket, if it comes from that user or from root
//     of the namespace. Any other counts as no user (TestAConnectionCountsAsTheUserOfTheJob,
//     e2e/suites/runners: TestAJobInAContainerReachesItsProviders).
//   - Jobs in one namespace share a socket until the last has left (TestASocketLastsUntilItsLastJobLeaves).
//   - A socket closes with the listener whose address it has (TestASocketClosesWithItsListener).
//   - Only a TCP socket and one for sock_diag are used, and only for an address of the sidecar
//     (TestOtherSocketsAndAddressesAreRejected).
//
// # Not guaranteed
//
// Protection from a job that keeps a copy of its socket and changes it.
package joblisten
