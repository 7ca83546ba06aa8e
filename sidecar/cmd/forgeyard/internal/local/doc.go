// Package local is `forgeyard sidecar`, which shows the state of the sidecar of this machine.
//
// Guarantees: it changes nothing, and does not ask the authority.
package local
