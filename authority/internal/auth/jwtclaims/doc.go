// Package jwtclaims reads the claims of a JWT or a UserInfo response, for sign-in and for join rules.
//
// Guarantees, each with the test that shows it:
//   - A path finds a nested claim, and a claim whose own name contains the separator
//     (TestAPathFindsNestedClaimsAndNamesWithTheSeparator).
//   - An address is verified only if a claim says so and none denies it (TestEmailStatus).
//
// Not guaranteed: that the claims are genuine. The caller verifies the signature.
package jwtclaims
