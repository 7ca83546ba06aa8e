// Package show turns values into text for users: tables, times and durations.
//
// Guarantees:
//   - In a Grid, a text that somebody else has chosen starts neither a line nor a column. On a terminal
//     it may continue on an indented line (TestFit_KeepsUsersTextFromActing).
//   - On a terminal, every table fits the width, and no text is cut (TestFit_LosesNothingAtAnyWidth).
//     Only a table with RankColumns leaves columns out, and it names them (TestRankColumns_NamesWhatItLeavesOut).
//
// Not guaranteed: that a name, link or command fits that is wider than the terminal. It stays in one
// piece, so that it can be copied.
//
// To test it:
//
//	go test ./sidecar/internal/cli/show ./sidecar/cmd/forgeyard
package show
