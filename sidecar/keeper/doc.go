// Package keeper runs package node in a sidecar. It decides nothing about leases.
//
// One goroutine hands events to the node and does its work: for the gate, the journal, processes, the
// disk and the link to the authority, each in a file of that name. What can block runs outside that
// goroutine, and its result comes back as an event (DESIGN 6.2).
//
// # Guarantees
//
//   - A stalled disk delays no cut (TestI5_AStalledDiskLosesOwnershipByItself).
//   - The gate has a change before a caller hears of it, and before calls are cut or counted
//     (TestFC12_AbandonClosesTheGateThenCutsThenReleases, TestFC103_TheReceiptLeavesWhenNothingIsInFlight).
//   - Heartbeats carry changes of effects until the authority has accepted them
//     (TestI6_HeartbeatsCarryWhatChanged).
//   - If this goroutine dies, the gate still closes by its own clock
//     (TestFC21_TheGateClosesWhenTheKeeperIsGone).
//   - A heartbeat gets a span only after a grant, or once a minute when it fails
//     (TestHeartbeatsThatFailDoNotFloodTheCollector in e2e/suites/scenario).
//
// # Cost
//
// A caller keeps its deadline by its own clock. So each successful heartbeat sends a notice for
// every hold that is watched, and that cost grows with their number (BenchmarkBeside in e2e/suites/scale).
//
// Not guaranteed: that a caller sees every notice. A slow one finds the latest.
package keeper
