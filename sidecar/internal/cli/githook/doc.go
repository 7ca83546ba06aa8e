// Package githook protects a git repository with a pre-receive hook that refuses pushes with an
// outdated token.
//
// A Rule gives a ref its scope. The token of a push comes from the headers that a sidecar sets, which
// git http-backend passes on. Otherwise it comes from the push option fence=scope,token,lease, or from
// the environment of `forgeyard run`, which reaches the hook of a repository on the same machine.
//
// # Guarantees
//
//   - A push to a ref with a rule needs a valid token of its scope, and so does a deletion. Other refs
//     need none (TestFC60_FC61_AStalePushCanNeitherWriteNorDelete).
//   - An older push that was admitted and then paused does not land after a push of a newer holder. git
//     compares the ref with its value at the beginning of the push. This works for a single ref, and a
//     scope therefore belongs to one ref only
//     (TestAnAdmittedPushThatStoodStillDoesNotLand, TestRulesGiveEachRefAScopeOfItsOwn).
//
// # Not guaranteed
//
//   - The second guarantee, when the ref was changed and changed back while the server itself was paused
//     between hook and update.
//   - Protection of changes that are made in the repository without a push, or through a symbolic ref
//     that its owner has made.
//
// The tests use real pushes, through `forgeyard guard pre-receive`.
package githook
