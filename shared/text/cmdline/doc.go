// Package cmdline reads a command line as users type it, or paste it from a document. It also prints the
// help and reports usage errors. All three programs use it.
//
// Guarantees:
//   - An option with a typographic dash is that option. The value of an option and the words of a
//     wrapped command are never changed for that (TestPastedOptions).
//   - Every flag of a type for durations or whole numbers reads them as packages moment and typed do
//     (TestFlagsReadDurationsAndNumbersAsTyped).
//   - The true or false after a boolean flag is never an argument, and never replaces a wrapped command
//     (TestCheckBooleanFlags_RejectsASeparateValue).
//
// Not guaranteed: typographic quotes around several words. The shell has split them, so they are refused.
//
// To test it:
//
//	go test ./shared/text/cmdline ./sidecar/cmd/forgeyard
package cmdline
