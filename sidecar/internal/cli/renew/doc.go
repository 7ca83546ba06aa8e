// Package renew is `forgeyard renew`, which keeps the leases of `forgeyard acquire` that end with their job, for as
// long as a script runs.
//
// It leaves a process in the background, which has one call open for each hold. The sidecar counts
// the time after those calls. The tests that are named here start the whole program, and are in its package.
//
// # Guarantees
//
//   - It acquires nothing, and revives no lease (TestRenew_RevivesNoLease).
//   - It goes on after SIGTERM, until the cleanup of the script has ended (TestRenew_LastsUntilTheCleanupHasEnded).
//     The process that gets the signal ends at once, and so delays no runner (TestRenew_HandsOverAtASignal).
//   - A process that the script has left in the background does not keep the lease
//     (TestRenew_EndsWithItsScript).
//   - It ends with the last hold (TestRenew_EndsWithTheRelease).
//
// Not guaranteed: that a lease outlasts a SIGKILL of the background process.
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard -run TestRenew_
package renew
