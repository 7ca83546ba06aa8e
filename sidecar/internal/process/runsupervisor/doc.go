// Package runsupervisor has the main functions of the two processes that `forgeyard run` starts
// beside its command: the inner supervisor and the watcher of package supervise. The programs
// forgeyard and forgeyard-supervisor both call them, and so behave alike
// (TestARunBehavesAlikeWithEitherSupervisor of the command forgeyard).
//
// Keep its imports few: each run pays twice for their initialisation
// (TestTheSupervisorStaysSmall of the command forgeyard-supervisor).
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard ./sidecar/cmd/forgeyard-supervisor
package runsupervisor
