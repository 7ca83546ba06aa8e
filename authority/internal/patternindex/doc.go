// Package patternindex finds the patterns of a list that match a text, without a look at the others. A list of
// the configuration is indexed once for each reload. Nothing is cached, so a new text costs what a known one does.
//
// # Guarantees
//
//   - Find returns what scope.Match finds in the whole list, in the same order (TestFind_AgreesWithAScan).
//   - Patterns for other names add no work (TestFind_TriesAsManyOf2000PatternsAsOf20).
//
// Not guaranteed: a gain for a pattern whose literal parts all occur in many other patterns.
package patternindex
