// Package sidecartest runs the shipped assembly of the sidecar for tests, on real sockets. It replaces only
// what package environment names: the clock, and the uplink, which leads to the real authority in memory
// (package authority/inmemory).
//
// The methods of Authority set up a situation with the commands of a second node or of an operator.
// Only these bypass the rules: SetSilent, DropKeyResponses, Reject and RejectKeys.
//
// The sidecar runs in real time, which a test can skip: it acquires under a long budget, and calls
// BeginOutage or SkipToDeadline. So a frozen machine costs no lease before the test wants it. The clock
// of the authority moves only with commands and with the methods of Authority, so nothing expires there
// because a test is slow.
// Start sets it to a fixed time, 15:04:05 UTC, so that tests can compare epochs and messages.
//
// Package clienttest uses Link and Operator in virtual time.
package sidecartest
