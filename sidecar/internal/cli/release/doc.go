// Package release is `forgeyard release`, which ends the holds that `forgeyard acquire` has left. The
// tests that are named here start the whole program, and are in its package.
//
// Guarantees: it needs no secret, and touches no hold of another lineage and no hold of a run
// (TestStepsShareOneLeaseOverARestartOfTheSidecar, TestReleaseEndsOnlyWhatItsLineageHasAcquired). It
// ends no hold of another job, and records no success for it (TestRelease_EndsOnlyTheLeasesOfItsJob). It
// fails if the lease had ended before (TestStepsFailOnceTheirLeaseHasEnded).
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard
package release
