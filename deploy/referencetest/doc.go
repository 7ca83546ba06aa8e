// Package referencetest generates the reference from the code: commands.md, configuration.md,
// routes.md, metrics.md and codes.md in docs/reference, the JSON Schemas in deploy/config, and the
// man pages in deploy/man.
//
// The command trees are unexported, so tests do the work. Each TestGeneratedReference compares
// files with the code, and writes them under -update. `make generate` runs them all.
//
// A command is described by its Short, a flag by its usage, a metric by its Help, and a key or a
// code by the comment on its line, or else the one above it. A missing description fails the test,
// also under -update.
// The comment of a key can end with these clauses, in this order:
//
//	; one of: a, b    its values, if they are not the constants of its type
//	; default: TEXT   the default, if DefaultConfig does not have it
//	; required        instead of a default
//
// Not guaranteed: that a clause is true. Only types and the other defaults come from the code.
package referencetest
