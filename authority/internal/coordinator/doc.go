// Package coordinator holds what the use cases of the authority share: their configuration,
// the identity of commands, and the steps that more than one of them takes.
//
//	nodes        what a sidecar asks for
//	people       what a person asks for
//	input        the checks of the fields of a request
//	../sweeper   what nobody asks for
//
// # Guarantees
//
//   - Every request that changes something is a command with an id. The same id gets the
//     same answer from every replica, for as long as results are kept (I7, FC-55).
//     Decisions about nodes and idempotency keys need no id, because a repeat changes
//     nothing. Each request for a join token makes another one.
//   - That also holds across an upgrade (TestARetryAcrossAnUpgradeGetsOnlyItsOwnStoredResponse).
//
// A use case returns an error when the request was not decided, was malformed (*input.Error),
// was denied, or names something that was not found. A refusal by the rules is an Answer.
//
// Not promised: an answer to a command whose result was deleted. Its id is refused as too
// old.
package coordinator
