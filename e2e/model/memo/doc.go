// Package memo turns a deterministic program into a graph of states, so that a search runs each of its
// transitions once. The program needs no code for that: reflection reads everything that it points to,
// and later writes it back to the same addresses. Closures that point into the program stay valid.
//
// # Guarantees
//
//   - A state can be continued after any other one has run (TestAStateContinuesAfterOthersHaveRun).
//   - Programs with the same contents are in the same state, whatever the addresses and the order of
//     their maps (TestEqualContentsAreOneState).
//   - Every field counts, exported or not (TestEveryDifferenceChangesTheFingerprint).
//
// Not guaranteed: state in channels, package variables, atomic.Pointer or sync.Map, or in variables that
// only a closure points to. Loggers, metrics and time zones are left out too. Two states with the same
// fingerprint of 64 bits count as one. Nothing here is safe for concurrent use.
package memo
