// Package grpcguard protects a gRPC service. Its interceptors admit calls in the order of their
// tokens, with the refusals of guard.Handler.
//
// Tokens are metadata with the names of the headers in lower case. Outgoing adds them to a
// call.
//
// # Guarantees
//
//   - Unary calls and streams have the guarantees that guardtest checks for every guard
//     (TestConformance).
//   - A refusal is FAILED_PRECONDITION, INVALID_ARGUMENT or PERMISSION_DENIED, and the failure of
//     a guard is INTERNAL. Neither is ever UNAVAILABLE, which clients retry by themselves
//     (TestEachRefusalHasItsStatus). Refusal reads the status in the client.
//   - A stream is checked at each message and at its end. From then on it blocks other holders
//     until the handler asks for the next message. An idle stream blocks nobody
//     (TestAnIdleStreamBlocksNobodyAndIsRefusedLater).
//
// # Not guaranteed
//
//   - Order for what a handler does in its own goroutines, or after an error of Recv.
//   - A short wait behind a call that responds with a stream: newer holders wait until its client
//     has read the stream. Declare a call that only watches as a read, and give all others a
//     deadline.
package grpcguard
