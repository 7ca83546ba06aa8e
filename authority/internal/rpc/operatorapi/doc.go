// Package operatorapi serves the services in server.go to operators and their tools, as gRPC and
// as JSON on one TLS port. The dashboard, the enrollment of nodes and the messages of other sites
// use that port too. It converts messages and decides nothing. The tests named here are in package
// rpc.
//
// # Guarantees
//
//   - The bearer token identifies the caller, never a field. Every call but the enrollment needs
//     one (TestOperatorAPI_RefusesEveryCallWithoutAToken).
//   - A request with a part that this version does not know is rejected, unless that part changes
//     no decision (TestADecisionOfANewerCommandLineIsRefused).
//   - In JSON a change is identified by its command_id or by the header Idempotency-Key
//     (TestI7_AnIdempotencyKeyNamesARequestInJSON,
//     TestI7_ASecondRequestWhileTheFirstRunsIsToldSo).
//   - A caller sees only the kind of a store's error, and the log has the rest
//     (e2e/suites/scenario: TestWithoutPostgresCallersDoNotLearnWhereItIs).
//   - A stopping authority lets running calls finish.
//
// To test it:
//
//	go test ./authority/internal/rpc
package operatorapi
