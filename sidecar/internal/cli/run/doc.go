// Package run is `forgeyard run`, which runs a command while it holds scopes. The tests that
// are named here start the whole program, and are in its package.
//
// A run has three steps, which scopeRun calls in order. Each is a type, and returns its result as a value:
//
//	acquirer       asks, waits, and runs --check   grant          acquirer.go
//	commandRunner  starts and watches the command  commandEnd     commandrunner.go
//	releaser       releases or keeps the scopes    releaseResult  release.go
//
// jobNetwork fences the command. reporter writes the status file, and makes the exit code.
//
// Guarantees: when a signal interrupts the wait for a scope, nothing is started
// (TestFC25_InterruptWhileWaitingEndsAtOnceAndStartsNothing). All processes of the command end
// with the hold, by the clock of this program if the sidecar is dead
// (TestFC25_DeadSidecarMeansTermThenKillByOurOwnClock). The scope is released only after that,
// also when the run is killed; the outcome of the command is unknown then
// (TestFC12_KilledRunEndsItsHoldAndAllThatItStarted). A command that was told to end because
// its hold could not be confirmed never counts as a success
// (TestFC25_ACommandThatWasToldToEndHasNotSucceeded). Nor does one that was cancelled
// (TestCancel_IsNoSuccessDespiteExitCode0), or that has left a service or a client to be ended
// (TestLeftovers_WithUnfinishedWorkRecordNoSuccess). With several scopes, the command starts
// only when it holds all of them, and gets a token for each
// (TestRunTellsTheCommandOfEachScope, TestASidecarThatKnowsNoSetsStartsNothing). A run inside
// another run shares its scopes and never waits for it; two runs inside a third one exclude
// each other (TestFC33_RunsInsideARun).
//
// A check runs when the authority grants it (TestCheck_APatientRunChecksWhenAFreezeIsLifted), and frees no key
// that it does not name (TestI7_ACheckFreesOnlyTheKeyThatItNamesAsFailed). A run with an ordinal succeeds
// only if that is stored (TestFC38_Run_SucceedsOnlyIfTheSidecarHasStoredTheOrdinal).
//
// `forgeyard acquire` asks and waits in the same way, and leaves the hold to the sidecar. Later runs share
// its lease, and start nothing once that has ended (TestStepsShareOneLeaseOverARestartOfTheSidecar,
// TestStepsFailOnceTheirLeaseHasEnded). For the GitHub Action it also fences the later steps: stepfence.go decides
// that, and stepnetwork.go is the process that it leaves. Package stepfence has the side of the steps.
//
// With --via, the command runs on another machine. via.go is the part on that machine, and compiles for every system.
// viaserve.go is an ordinary run beside the sidecar, whose command is that job. Package via connects the two.
//
// Not guaranteed: that a killed run ends its processes before the scope is released if the
// sidecar was restarted since the run began. They end a moment later.
//
// To test it:
//
//	go test ./sidecar/internal/cli/run ./sidecar/cmd/forgeyard
package run
