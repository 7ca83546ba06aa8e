// Package stephelper is the process that `forgeyard acquire --job-pid` and `forgeyard renew --pid` leave in a job
// whose steps the sidecar may not inspect or signal, as in a job of root or in a container. It has the user, the
// groups and the PID namespace of the job. The sidecar decides when a step is stopped, and package stepstop how.
//
// The tests that are named here start the whole program, and are in its package.
//
// # Guarantees
//
//   - It starts only if the sidecar needs it, and ends with its last hold (TestStepHelper_EndsWithItsHolds).
//   - It outlasts a restart of the sidecar (TestStepHelper_StopsTheStepAfterARestart).
//   - At a signal it hands over to a new process, so that it delays no runner (TestStepHelper_HandsOverAtASignal).
//   - It chooses the processes itself, so a sidecar cannot use its rights against others.
//
// Not guaranteed: that a step is stopped after a SIGKILL of this process.
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard -run TestStepHelper_
package stephelper
