// Package differential tests that each end of a connection sees through the fence what it sees directly.
//
// It draws a script for both ends, plays that directly and through each kind of fenced address, and compares what the
// ends have seen. It does the same for datagrams. The test has both sockets itself, and waits after each step until the
// other end has noticed it. So an end that the sidecar holds back for a moment is no difference.
//
// SEED chooses the trials, and LONG=1 runs 2,000 instead of 20. A trial depends only on the seed and its number. With
// the programs of release 0.9 the tests must fail:
//
//	FORGEYARD_BIN=DIR go test ./e2e/suites/differential
//
// The tests need root.
package differential
