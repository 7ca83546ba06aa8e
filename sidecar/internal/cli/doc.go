// Package cli holds what all commands of forgeyard share: the process, the flags of every
// command, connections, output formats, help, completion and exit codes.
//
// Guarantees: no text of others begins a line of a message
// (TestNoTextOfOthersBeginsALineOfAJob). A command leaves a site that is down only for one that has
// joined it and owns all that the command names (TestAnOperatorsCommandLeavesADeadSiteOnlyForTheOwner),
// and never after it was sent (TestAChangeThatMayHaveArrivedIsNotSentElsewhere). A list that is printed page by
// page has the text of one response (TestPrintHistory_StreamsTheTextOfOneResponse), and does not look whole
// after a failure (TestPrintHistory_MarksAFailedStream).
//
// To test it:
//
//	go test ./sidecar/internal/cli ./sidecar/cmd/forgeyard
package cli
