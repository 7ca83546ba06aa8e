// Package telemetry provides the logger of every daemon, and the HTTP routes for its
// operators: /metrics, /healthz and /readyz. A daemon never waits for a log that nobody reads
// (TestNobodyWaitsForAStalledLog). NewGCBallast tunes its garbage collector.
//
// Not guaranteed: authentication. Serve these routes on loopback or in a management network.
package telemetry
