// Package refusal describes a request that ended without a grant, with a picture (a wait-for tree) of what it
// waited for at that moment. The same picture describes a request that still waits. Everything
// here is a function over values.
//
// # Guarantees
//
//   - A picture shows the holders and the earlier requests of each scope, and what those wait
//     for in turn. It marks where a wait leads back to the request
//     (TestAPictureFollowsTheWaitsAndMarksACycle).
//   - A picture has at most MaxBlockers entries, and counts what it leaves out. An encoded
//     record has at most MaxBytes bytes (TestARecordIsBounded).
//
// Not guaranteed: that a cycle of more than MaxBlockers entries is drawn to its end.
package refusal
