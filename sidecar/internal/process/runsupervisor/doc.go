// Package runsupervisor has the main functions of the two processes that `forgeyard run` starts
// beside its command: the inner supervisor and the watcher of package supervise. The programs
// forgeyard and forgeyard-supervisor both call ExitIfStartedByRun, and so behave alike
// (TestARunBehavesAlikeWithEitherSupervisor of the command forgeyard).
//
// The inner supervisor of a fenced or confined job has two further forms. With JoinedCommand, that of root joins
// the network of a keeper. With ConfinedCommand, it is in a network that it has built itself, and makes sockets there.
//
// Just before it starts the command, an inner supervisor reports the rights of the job (package rights).
//
// Keep its imports few: each run pays at least twice for their initialisation
// (TestTheSupervisorStaysSmall of the command forgeyard-supervisor).
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard ./sidecar/cmd/forgeyard-supervisor
package runsupervisor
