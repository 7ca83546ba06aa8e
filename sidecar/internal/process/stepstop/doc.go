// Package stepstop stops the running step of a CI job whose lease has ended early. Such a step has no supervisor, so
// its processes are found by their parents and by the id of the job in their environment.
//
// The sidecar searches with a Stopper. Where it may not inspect or signal the job, a process of that job makes the
// same search with a Helper, at each order of the sidecar. Package stephelper starts that process.
//
// # Guarantees
//
//   - It signals only processes of the hold's user that carry the id of the job, and the shell of its script. It spares
//     the runner, other jobs, daemons, and the programs of Forgeyard with their commands (TestChoose).
//   - That also holds after a wrong root (TestStepStop_SparesAnotherJobAfterAWrongJobPID), and for another container
//     with the same id (TestStepStop_SparesAnotherContainerOfTheSameJob).
//   - A process gets one TERM, also if its job loses several leases (TestStepStop_SendsOneTermAndThenKills), or has
//     several helpers (TestStepHelper_SendsOneTermForTwoAcquires).
//   - A step counts as running while its helper is silent, and not after that has died
//     (TestStepHelper_StopsTheStepAfterARestart, TestStepHelper_DelaysNoReleaseWhenItIsDead).
//   - It signals no process that has reused a pid, as far as package observe can tell.
//
// # Not guaranteed
//
// That it finds a process which has dropped the variable, whose parent has ended before a search has seen it, or whose
// environment neither the sidecar nor a helper may read. A runner that adopts orphans and is not the first process of
// its container makes a daemon look like a step. A helper that takes over a second for its search can repeat the TERM
// of another one.
//
// To test it:
//
//	go test ./sidecar/internal/process/stepstop
//	go test ./sidecar/cmd/forgeyard -run 'TestStepStop_|TestStepHelper_'
package stepstop
