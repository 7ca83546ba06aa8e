// Package codec converts the commands of the node core to messages for the authority. It stands apart
// from package uplink so that package nodetest can use it without a network or a cache file.
//
// # Guarantees
//
//   - Every field of a command reaches the authority, but for those that the test lists with a reason
//     (TestCommand_KeepsEveryFieldOnTheWire).
//   - A command without a known action is not sent (TestOnlyItsOwnCommandClosesTheSession).
//
// To test it:
//
//	go test ./sidecar/node/nodetest ./sidecar/internal/uplink
package codec
