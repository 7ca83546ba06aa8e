// Package nodetest connects a node to an authority in memory.
//
// A Conn stands for one stream between the uplink and a replica. Each call is one attempt. It runs
// on the goroutine of the caller, and starts no goroutine and no timer. Delays, losses, retries
// and new connections are up to the caller.
//
// # Guarantees
//
//   - A command and its response pass the encoders and decoders of the real sidecar and authority,
//     which drop no field unnoticed (TestCommand_KeepsEveryFieldOnTheWire, TestAnswer_KeepsEveryFieldOnTheWire).
//   - Leases and responses lose the fields that the wire does not carry
//     (TestAWaiterIsNudgedAndFindsItsGrantInTheSet).
//   - A connection speaks only for the session that was registered on it
//     (TestAConnectionSpeaksForItsOwnSessionOnly).
//   - The replica ends a connection when the real one would: after a raise of the generation, and
//     for a revoked node (TestTheReplicaEndsAConnection).
//
// Not guaranteed: certificates, versions of the protocol, or concurrent use.
package nodetest
