// Package rulecheck finds rules of the authority's configuration that are valid and never in force:
// their pattern matches nothing, or a later rule overrides them everywhere.
//
// Guarantees: a rule that it reports has no effect (TestRulesWithoutEffectAreReported). Its time grows
// with the number of rules, not with their square (TestManyRulesAreCheckedQuickly).
//
// Not guaranteed: that it finds a rule which only several later rules together override, or
// compares a rule with more than 1,000 patterns that begin like it.
package rulecheck
