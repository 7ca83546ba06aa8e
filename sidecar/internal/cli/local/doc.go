// Package local is `forgeyard sidecar`, which shows the state of the sidecar of this machine.
//
// Guarantees: it changes nothing, and does not ask the authority.
//
// To test it:
//
//	go test ./sidecar/internal/cli/local ./sidecar/cmd/forgeyard
package local
