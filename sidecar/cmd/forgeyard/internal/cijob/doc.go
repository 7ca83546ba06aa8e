// Package cijob recognises a CI job, and notices a cancel that does not arrive as a signal.
//
// Some runners signal only the shell of a step, and the shell dies without passing the signal on:
//
//	https://github.com/actions/runner, ProcessInvoker.cs: SIGINT and then SIGTERM, to one process
//	https://github.com/microsoft/azure-pipelines-tasks, BashV3/bash.ts: the task signals its shell
//	https://gitlab.com/gitlab-org/gitlab-runner/-/merge_requests/3511: a shell executor that uses su
//
// A shell waits for a command in the foreground. So a shell that ends before that command was killed.
//
// # Guarantees
//
//   - The death of a shell of the step sends this process one SIGTERM, also through scripts in between
//     and with nested runs (TestTheDeathOfTheStepsShellTerminatesTheCommand).
//   - Nothing is sent outside a CI job, or to a process that was started with "&" or setsid
//     (TestARunThatIsMeantToOutliveItsShellGoesOn).
//
// Not guaranteed: that a shell is noticed which died before this process started, or that is outside
// its container.
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard
package cijob
