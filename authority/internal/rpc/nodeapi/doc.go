// Package nodeapi serves SessionService to sidecars: the mutual TLS listener, one tunnel for each
// sidecar, and the session stream in it. It converts messages and decides nothing. The tests named
// here are in package rpc.
//
// # Guarantees
//
//   - The certificate of the tunnel identifies the caller, never a field.
//   - Each command of a session stream runs on its own, so that a slow one delays no other.
//     One goroutine writes the responses that are ready. The number of outstanding requests of a
//     stream is limited.
//   - A heartbeat, a set fetch or a command is served only for the session that was
//     registered on its stream.
//   - Only the node that holds a live lease gets a signed token for it
//     (TestI3_AnAuthoritySignsWhatANodeHoldsAndNothingElse).
//   - A request that was not decided gets a Fault, and may be retried. The Fault of a
//     malformed request names field and value.
//   - A request with a part that this version does not know is rejected, unless that part changes
//     no decision. Heartbeats and sets are served all the same, because leases expire without them
//     (TestACommandOfANewerSidecarIsRefusedAndNotHalfUnderstood, TestANewerSidecarKeepsItsLeases).
//   - Without a common version of the protocol, the sidecar is told both ranges and the side to
//     upgrade (TestWithoutACommonProtocolTheSideToUpgradeIsNamed).
//   - A stopping authority responds to outstanding requests, and disconnects the sidecars one after
//     the other.
//   - The number of concurrent handshakes is limited; further connections are closed at once
//     (TestFC41_ConnectionsBeyondTheHandshakesUnderWayAreSentAwayAtOnce). One that stalls in its
//     first message does not count (TestFC41_HandshakesThatStopInTheirFirstMessageKeepNoSidecarOut),
//     and one address cannot take all slots (TestFC41_OneAddressCannotTakeAllHandshakes).
//
// Not guaranteed: order between the responses of one stream.
//
// To test it:
//
//	go test ./authority/internal/rpc
package nodeapi
