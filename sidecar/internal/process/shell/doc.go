// Package shell has the habits of a POSIX shell that our programs follow when they start a command. It builds on
// all systems.
//
// # Guarantees
//
//   - A command that signal n has ended has the exit code 128+n (TestExitCode_IsThatOfAShell).
//   - The error for a file that cannot be started names the cause (TestFind_SaysWhyAFileCannotBeStarted).
//   - A script without "#!" runs in /bin/sh, with its arguments (TestAsScript_RunsAFileThatIsNoProgram).
package shell
