// Package delivery tests on real processes that a job is green only if its providers have all that it has sent.
//
// A property test sends streams through each kind of address. SEED chooses the trials, and LONG=1 runs 2,000 instead
// of 100. A trial depends only on the seed and its number. With the programs of release 0.8 the test must fail:
//
//	FORGEYARD_BIN=DIR go test -run TestStreams ./e2e/suites/delivery
//
// The other tests have one incident each, during the wait of a release.
package delivery
