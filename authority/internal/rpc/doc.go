// Package rpc has what the two APIs of the authority share: the mapping of errors to gRPC statuses,
// and the conversions that both need. Package nodeapi serves sidecars. Package operatorapi serves
// operators and their tools, with the JSON routing of package rest. They convert messages and decide
// nothing. The tests of both APIs are in this folder, because most of them use both.
//
// # Guarantees
//
//   - A caller sees only the kind of a store's error. Cause returns the rest for the log
//     (e2e/suites/scenario: TestWithoutPostgresCallersDoNotLearnWhereItIs).
//   - The status of a command that a rule rejected has the pb.Answer in its details.
package rpc
