// Package explain says in words how the proxy treats a request, for `forgeyard-sidecar check-config --explain`.
// It reads only the routes of a provider, and sends nothing.
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard-sidecar
package explain
