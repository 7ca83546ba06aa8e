// Package operator holds the commands with which people ask the authority: `forgeyard
// concurrency` and `forgeyard token`.
//
// Guarantees: they need no sidecar, and also work on macOS.
//
// Not promised: the layout of tables. Scripts use -o json.
package operator
