// Command forgeyard-supervisor is the two processes that `forgeyard run` starts beside its command.
// It is optional: the command forgeyard has the same code, but takes longer to start. The command
// uses it only if it lies in the same directory and is of the same build. Users do not call it.
package main
