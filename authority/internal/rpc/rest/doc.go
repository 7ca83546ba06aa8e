// Package rest is the JSON form of the operator API. It routes requests to the generated gateway,
// checks their parameters, and writes errors.
//
// # Guarantees
//
//   - Every error is application/problem+json (RFC 9457), and also has the members code, message
//     and details of a gRPC status (TestEveryErrorIsAProblem).
//   - No service sees a request without a token, and no such request learns more than whether its
//     path exists (TestEveryErrorIsAProblem).
//   - An unknown query parameter is refused (TestQuery_RejectsAnUnknownParameter).
//   - A variable of a path is decoded exactly once (TestAScopeIsNamedInThePath).
//
// # Not guaranteed
//
// The form of errors that net/http writes before a handler runs: a malformed request line, headers
// that are too large, plain HTTP on the TLS port.
//
// To test it:
//
//	go test ./authority/internal/rpc/...
package rest
