// Package site simulates one authority: real replicas over a database in memory, the faults of both,
// and the person on call. Two authorities can be sites, with a link between them.
//
// Each call of a replica is a task that is suspended between the steps of its transactions, so that
// replicas interleave and wait for each other's locks. The judge sees every commit.
package site
