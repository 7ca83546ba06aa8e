// Package chain makes and checks the links that protect the audit log (DESIGN 5.11).
// Everything here is a function over values.
//
// A link covers up to MaxLines lines. It holds the number, the time and a keyed digest of each,
// and the hash of the link before it. The key is not in the database.
//
// # Guarantees
//
//   - A walk names the first line that was changed, deleted, moved, or inserted among chained
//     lines (TestEveryKindOfTamperingIsFound, TestAnyChangedByteOfALinkIsFound).
//   - Links that were computed without the key are found, and a later link does not make them
//     good (TestALinkDoesNotInheritFromAForgedOne).
//   - Lines and links may be deleted in any order once their retention has ended, also if the
//     retention is raised later (TestWhatHasLapsedMayBeMissing).
//
// Not guaranteed: to notice a line that is appended with the present time, or that the last links
// were deleted together with their lines. Package audit notices the latter.
package chain
