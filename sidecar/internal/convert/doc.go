// Package convert has the command `forgeyard convert`, which turns the concurrency settings of CI
// systems into a policy and into lines of `forgeyard run`. One package below it reads each system
// into a plan.Plan.
//
// Guarantees:
//   - It reads only the files that it is given, and needs no authority and no sidecar.
//   - The policy is valid for any input, or the command fails with the file and the line (the fuzz
//     tests of package plan).
//   - A setting that it cannot carry over with the same meaning gives a note with file and line
//     (TestWhatChangesItsMeaningIsNoted), and so does a key or a step beside a lock that it does not know.
//     The differences that all jobs have are in docs/guides/migrating.md.
//   - Each construct that it knows gets a line, a note or both (TestConvert_GivesEachConstructItsLinesAndNotes).
//
// Not guaranteed: settings that a system keeps outside its files.
package convert
