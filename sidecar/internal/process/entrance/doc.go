// Package entrance starts a program through forgeyard-enter, so that it joins the namespaces of a confined job and
// stays in the user namespace of its run.
//
// # Guarantees
//
//   - Works is false for a file that would not get its capabilities (TestWorks_NeedsTheCapabilities of the command
//     forgeyard-enter).
//
// To test it, as root:
//
//	go test ./sidecar/cmd/forgeyard-enter
package entrance
