// Package plan describes which scopes the jobs of a CI system hold, and writes that as rules of a
// policy and as steps in the syntax of the system. The reader of each system fills a Plan.
//
// Guarantees:
//   - Any name of a group gives a valid scope, and two names give one scope only if their system
//     takes them for one name (FuzzScope, TestNamesThatDifferAreScopesThatDiffer).
//   - The pattern of a name matches the scope for every value of its expressions, unless the name is
//     so long that it is shortened (FuzzScope).
//   - The value of an expression reaches a command in a variable, and is never part of its text.
//   - Each line that can replace a run has an ordinal, and each line that keeps a scope is followed by
//     one that gives it back (the fuzz tests).
//   - Work that a line does not cover gives a note: readers list what they do not know in Work.
//   - Where patterns overlap, a name without expressions gets its own capacity, and any other name
//     gets the smallest one. A note says so (TestOverlappingRulesNeverAdmitMoreHolders).
//
// Not guaranteed: that a job runs unchanged. `forgeyard run` holds its scopes for one command.
//
// To test it:
//
//	go test ./sidecar/internal/convert/...
package plan
