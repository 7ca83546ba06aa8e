// Package operator holds the commands with which operators call the authority: `forgeyard
// concurrency` and `forgeyard token`.
//
// Guarantees: they need no sidecar, and also work on macOS.
//
// Not guaranteed: the layout of tables. Scripts use -o json.
//
// To test it:
//
//	go test ./sidecar/internal/cli/operator ./sidecar/cmd/forgeyard
package operator
