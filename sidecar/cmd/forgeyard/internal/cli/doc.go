// Package cli holds what all commands of forgeyard share: the process, the flags of every
// command, connections, output formats, help, completion and exit codes.
//
// Guarantees: no text of others begins a line of a message
// (TestNoTextOfOthersBeginsALineOfAJob).
package cli
