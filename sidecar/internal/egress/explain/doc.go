// Package explain says in words how the proxy treats a request, for `forgeyard-sidecar check-config --explain`.
// It reads only the routes of a provider, and sends nothing.
package explain
