// Package accept has the accept loop of the small TCP servers in tests and benchmarks.
//
// Not guaranteed: that a connection ends with its listener.
package accept
