// Package runsupervisor has the main functions of the two processes that `forgeyard run` starts
// beside its command: the inner supervisor and the watcher of package supervise. The programs
// forgeyard and forgeyard-supervisor both call them, and so behave alike
// (TestARunBehavesAlikeWithEitherSupervisor of the command forgeyard).
//
// Before a confined run waits for its scope, it also starts forgeyard-supervisor with CheckCommand,
// to see whether the machine allows a namespace.
//
// Keep its imports few: each run pays at least twice for their initialisation
// (TestTheSupervisorStaysSmall of the command forgeyard-supervisor).
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard ./sidecar/cmd/forgeyard-supervisor
package runsupervisor
