// Package once is `forgeyard once`, which runs a command once for an idempotency key. The
// tests that are named here start the whole program, and are in its package.
//
// Guarantees: of all callers on all machines, one runs the command, and the others get its
// outcome (TestI7_ACommandRunsOnceAndItsOutcomeIsRepeated). When it is killed, all its
// processes end, and the command is not run again before an operator has resolved the attempt
// (TestFC66_AKilledOnceLeavesNothingAndIsUnknown). A command that was never started may be
// tried again (TestWhatWasNeverStartedLeavesTheKeyFree).
//
// Only --retry-failed or the policy runs a failed command again. Variables such as GITHUB_RUN_ATTEMPT
// are not read, because they do not say whether a retry is safe.
//
// To test it:
//
//	go test ./sidecar/internal/cli/once ./sidecar/cmd/forgeyard
package once
