// Package coordinator holds what the use cases of the authority share: their configuration,
// the identity of commands, and the steps that more than one of them takes.
//
//	nodes        what a sidecar asks for
//	operator     what an operator asks for
//	input        the checks of the fields of a request
//	page         the pages of lists
//	quota        the limits of tenants and nodes
//	refusals     the records of refused requests
//	../replica/sweeper  background work
//
// # Guarantees
//
//   - Every request that changes something is a command with an id. The same id gets the
//     same response from every replica, for as long as results are kept (I7, FC-55).
//     Decisions about nodes and idempotency keys need no id, because a retry changes
//     nothing. Each request for a join token makes another one.
//   - That also holds across an upgrade (TestARetryAcrossAnUpgradeGetsOnlyItsOwnStoredResponse).
//
// A use case returns an error when the request was not decided, was malformed (*input.Error),
// was denied, or names something that was not found. A refusal by the rules is an Answer.
//
// Not guaranteed: a response to a command whose result was deleted. Its id is refused as too
// old.
package coordinator
