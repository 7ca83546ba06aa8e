// Package sudolist reads the list of the users whose fenced jobs may start setuid programs, such as sudo. Root
// writes it. The privileged program forgeyard-enter imports this package, so it must stay small.
//
// # Guarantees
//
//   - A list counts only if nobody but root can have written it (TestEnter_AllowsSetuidOnlyForAListedUser of the
//     command forgeyard-enter).
//   - A line that is no user id lists nobody (TestContains_ReadsOneIDOnALine), and has a message
//     (TestCheckLines_NamesTheFirstBadLine).
//   - A file of more than 1 MiB lists nobody (TestRead_RejectsAFileThatIsTooLarge).
//
// To test it, as root:
//
//	go test ./sidecar/internal/process/sudolist ./sidecar/cmd/forgeyard-enter
package sudolist
