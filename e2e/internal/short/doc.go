// Package short keeps the suites, searches and mutants out of `go test -short`, which needs nothing but Go.
// Each of them has a target of its own in the Makefile.
package short
