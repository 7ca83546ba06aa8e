// Package rpc serves the APIs of the authority: SessionService for sidecars over their
// tunnels, and the services in services.go for people and machines over TLS. Package rest
// serves those as JSON too. The package converts messages and decides nothing.
//
// # Guarantees
//
//   - The certificate or the bearer token identifies the caller, never a field.
//   - Each command of a session stream runs on its own, so that a slow one delays no other.
//     One goroutine writes the answers that are ready. The number of open requests of a
//     stream is limited.
//   - A heartbeat, a set fetch or a command is served only for the session that was
//     registered on its stream.
//   - Only the node that holds a live lease gets a signed token for it
//     (TestI3_AnAuthoritySignsWhatANodeHoldsAndNothingElse).
//   - A request that was not decided gets a Fault, and may be sent again. The Fault of a
//     malformed request names field and value.
//   - A request with a part that this version does not know is refused, unless that part changes
//     no decision. Heartbeats and sets are served all the same, because leases end without them
//     (TestACommandOfANewerSidecarIsRefusedAndNotHalfUnderstood,
//     TestADecisionOfANewerCommandLineIsRefused, TestANewerSidecarKeepsItsLeases).
//   - Without a common version of the protocol, the sidecar is told both ranges and the side to
//     upgrade (TestWithoutACommonProtocolTheSideToUpgradeIsNamed).
//   - A stopping authority answers open requests, and disconnects the sidecars one after the
//     other. The number of simultaneous handshakes is limited; further connections are
//     closed at once (TestFC41_ConnectionsBeyondTheHandshakesUnderWayAreSentAwayAtOnce). One
//     that stops in its first message does not count
//     (TestFC41_HandshakesThatStopInTheirFirstMessageKeepNoSidecarOut), and one address cannot
//     take the places of all others (TestFC41_OneAddressCannotTakeAllHandshakes).
//   - In JSON a change is identified by its command_id or by the header Idempotency-Key
//     (TestI7_AnIdempotencyKeyNamesARequestInJSON,
//     TestI7_ASecondRequestWhileTheFirstRunsIsToldSo).
//   - A caller reads only the kind of a store's error, and the log has the rest (e2e/suites/scenario:
//     TestWithoutPostgresCallersDoNotLearnWhereItIs).
//
// Not promised: order between the answers of one stream.
package rpc
