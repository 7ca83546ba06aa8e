// Package guardtest is the conformance suite for guards, wherever they keep their marks and
// however a token reaches them.
//
// A guard provides a Subject. The cases check which tokens are refused (I3, FC-05, FC-105), that
// a restart forgets no mark, and that writes land in the order of their tokens even when an older
// one is slow. A random walk compares every response with guard.Judge.
package guardtest
