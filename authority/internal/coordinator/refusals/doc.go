// Package refusals stores the requests that ended without a grant, each with a picture of what it
// waited for. It also draws that picture for a request that still waits.
//
// The transaction that refuses a request writes nothing for it. It hands over the holders and the
// queues of the request's scopes. The Recorder adds what those wait for, and stores the records a
// moment later.
//
// # Guarantees
//
//   - Note never blocks, and a request that is granted causes no work.
//   - The records in memory and in the store are bounded. What does not fit is counted
//     (TestAFullRecorderDropsAndCounts).
//   - Records that the store did not take are written later (TestRecordsSurviveAnOutage).
//
// Not guaranteed: the records of the last moment before a replica is killed. Nor that the part of a
// picture beyond the request's own scopes shows exactly the moment of the refusal.
//
// To test it:
//
//	go test ./authority/internal/coordinator/... ./authority/inmemory ./authority/internal/rpc
package refusals
