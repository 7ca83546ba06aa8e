// Package join decides under which names and for which tenants a sidecar may join: by the rules for
// identity tokens, which are JWTs of a cluster or a CI system, and by the names in a join token.
//
// Guarantees, each with the test that shows it:
//   - An identity token is accepted only if one rule accepts its signature, issuer, times, audience and
//     claims, and the name of the node (TestATokenIsRejectedWithTheReason).
//   - A refusal never contains the token, nor a value that a rule expects of a claim (the same test).
//   - The claim email counts only if it is verified (TestARuleAcceptsOnlyAVerifiedAddress).
//   - A rule without an audience or without claims is invalid (TestInvalidRulesAreNamedByField).
//   - A rule admits a job of GitHub or gitlab.com only if one of its claims fixes the owner
//     (TestARuleThatFixesNoOwnerAdmitsNobody).
//   - Loading rules calls no issuer. The last keys of an issuer serve through an outage and a reload,
//     and a withdrawn key stops working (TestKeysOfAnIssuerAreCachedAndRefreshed).
//   - The names in a join token cannot be changed, and a release that does not know them does not
//     find the token (TestTheNamesOfAJoinTokenCannotBeRemoved).
//
// The claim azp is compared only if a rule lists it, because it names the workload and not the authority.
// If the node names of two rules overlap, the jobs of both rules can use the common names.
//
// Not guaranteed: that an identity token is used only once, or that its pod or job still exists.
package join
