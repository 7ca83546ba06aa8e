// Package route classifies requests to providers: whether a request is a read or a mutation,
// and how safe it is to retry. A route can also name the token by which the provider
// recognises a retry, a required precondition, and a probe that finds the outcome.
//
// # Guarantees
//
//   - Routes match the path as the provider reads it. Servers differ about encoded slashes,
//     dots and percent signs, and about "//", ";" and backslashes. Such a path passes only if
//     every reading matches the same route, or if all are reads that need no lease. Dot
//     segments are refused in every reading
//     (TestTrap17_PathsThatTwoServersReadDifferentlyAreRefused,
//     TestAnEncodedSlashPassesWhereItMakesNoDifference).
//   - The same is true of the query, if a route uses it
//     (TestTrap16_QueriesThatTwoServersReadDifferentlyAreRefused).
//   - A route with conditions takes only requests that can be shown to fulfil them
//     (TestConditionsSelectARoute).
//   - A request without a route is a manual-only mutation, unless its method is safe
//     (RFC 9110 section 9.2.1).
//   - A probe returns what its rules say, and otherwise that the outcome is unclear
//     (TestFC62_AProbeSaysWhatItsRulesName).
//
// The package is pure.
//
// Not guaranteed: that a provider treats a safe method as safe. A route can say otherwise.
package route
