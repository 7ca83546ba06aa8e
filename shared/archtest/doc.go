// Package archtest holds the architecture of the repository as rules that a
// test checks (DESIGN 9).
//
// A Rule checks a Tree, the packages as `go list` sees them plus their
// syntax, and reports each place that breaks it with the reason. Each rule is
// itself tested on testdata/broken, a module that breaks all of them, so that
// a rule that finds nothing is known to be able to find something.
//
// The field cases, and the numbers that comments cite, come from the documents in
// docs.
//
// Not guaranteed: that what reflection or linking does is seen; the rules read
// imports and syntax only.
package archtest
