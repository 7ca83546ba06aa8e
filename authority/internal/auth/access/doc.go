// Package access decides what a caller may do. Users have grants: roles on tenants or on
// patterns of scopes. Nodes have the tenants of their certificate, and grants can narrow those.
//
// # Guarantees
//
//   - Only the SHA-256 of a token is stored.
//   - Every right is a role of its own, and the right to administer contains all others
//     (TestFC86_EveryRightIsARoleOfItsOwn).
//   - A role counts only on the scopes of its own grant
//     (TestRolesOfOneGrantDoNotReachTheScopesOfAnother).
//   - A role on a pattern needs a grant that covers every scope which the pattern can match
//     (TestAGrantMustCoverTheWholePattern).
//   - Replace takes effect as a whole or not at all
//     (TestReplaceRemovesATokenUnlessTheDirectoryIsInvalid).
//   - A node is told which tenants and patterns it may use, because they are its own.
//
// Not guaranteed: that an Operator which was looked up before Replace loses its rights.
package access
