// Package workflowgroup makes the name of a workflow group from the subject of its work: a project,
// an environment, a component, a branch, or a type of the team's own. The name is a scope like
// any other (DESIGN 3, Scope 1), in the tenant of the caller:
//
//	acme/workflow-group:project:shop+environment:prod+branch:feature/@proj@-12
//
// # Guarantees, and the tests that prove them
//
//   - One subject has one name. The order of its parts, the case of what users type, and
//     refs/heads/ before a branch make no difference
//     (TestFC17_FC33_CallerAndCalledNameOneGroup). Naming a name again changes nothing
//     (TestNamingIsIdempotent, FuzzGroup).
//   - Two subjects have two names (TestEveryNameReadsBackToItsParts). A name that is too long
//     ends in a hash of the whole (TestALongNameKeepsItsBeginning).
//   - A value that looks like a credential is refused, and the error does not repeat it
//     (TestCredentialsAreRefusedAndNotRepeated).
//
// Not guaranteed: that every credential is noticed, because a short password looks like any
// word. Everyone in the tenant can read the names.
package workflowgroup
