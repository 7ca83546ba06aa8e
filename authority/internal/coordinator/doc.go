// Package coordinator carries out the requests of nodes and people. It checks rights and
// limits, and passes each request to the engine.
//
// # Guarantees
//
//   - Every request that changes something is a command with an id. The same id gets the
//     same answer from every replica, for as long as results are kept (I7, FC-55).
//     Decisions about nodes and idempotency keys need no id, because a repeat changes
//     nothing. Each request for a join token makes another one.
//   - Every replica refuses a node that a person has revoked or removed. A registration
//     checks the node before and after its session is created, and so misses no decision.
//     Heartbeats read the row of the session, renewals and enrolments the row of the node.
//   - A node can act only within the tenants of its certificate and for its own sessions,
//     a person only within roles and tenants. For a scope of another tenant a person gets
//     the same answer as for a scope that does not exist (I10).
//   - A refusal names the value and what is allowed. A list is refused, and not empty, when
//     a filter has an unknown word or a text that a store cannot take
//     (TestFiltersAreTheSameOverEveryStore; authority/internal/rpc:
//     TestEveryFilterOfEveryReadRefusesWhatNoStoreTakes).
//
// A method returns an error when the request was not decided, was malformed (*InputError),
// was denied, or names something that was not found. A refusal by the rules is an Answer.
//
// Not promised: an answer to a command whose result was deleted. Its id is refused as too
// old.
package coordinator
