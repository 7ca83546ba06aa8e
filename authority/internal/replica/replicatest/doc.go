// Package replicatest runs a replica without servers on a real store, for tests of what a replica
// counts, logs and checks. Nothing sweeps unless the test does.
//
// Not covered: anything about sockets or sidecars. A Node calls the use cases directly.
package replicatest
