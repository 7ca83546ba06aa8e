// Package nodes carries out the requests of sidecars: sessions, leases, accounts,
// idempotency keys and certificates. It checks rights and limits, and passes each request to
// the engine.
//
// # Guarantees
//
//   - Every replica refuses a node that an operator has revoked or removed. A registration
//     checks the node before and after its session is created, and so misses no decision.
//     Heartbeats read the row of the session, renewals and enrolments the row of the node.
//   - A process resumes its session without a commit, once its nonce, its revocation and its receipts
//     are checked (the tests "TestRegister_Resumes*").
//   - A node can act only within the tenants of its certificate and for its own sessions (I10).
//   - The usual duration of a scope is read only for requests that wait, and cached
//     (TestTheUsualDurationIsReadOnceForEachHolder).
//
// Not guaranteed: that a Caller is who it says. The node API checks the certificate.
//
// To test it:
//
//	go test ./authority/internal/coordinator/... ./authority/inmemory ./authority/internal/rpc
package nodes
