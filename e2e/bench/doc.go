// Command bench measures Forgeyard beside its peers: etcd, Redis and nginx. It also measures what
// --confine adds to a job. `make bench` runs it, and docs/internals/benchmarks.md describes the method.
//
// A row is one kind of work with a number of callers, such as pairs/16. Each system that can do the
// work is a contender of the row. In a round, every contender of every row has one turn. The report
// has the medians of the rounds, and their range beside each ratio.
//
// With -other, two builds of Forgeyard take alternating turns. The report marks a figure as worse only if chance
// does not explain it (TestJudge_NeedsMoreRoundsOnOneSideThanChanceExplains).
//
// A turn fails at the first error of an operation, and when two callers hold one lock
// (TestATurnFailsIfALockDoesNotExclude).
//
// The program also counts what one operation costs: round trips, transactions, fsyncs, bytes of WAL
// and allocations. Background work is left out (TestCountWork_LeavesOutBackgroundWork). With -check,
// it fails if a count is above its limit in a file (TestCompareCounts_FailsWhenACountRises).
//
// With -shards, it runs the faults of package shards against one controller on Forgeyard and on etcd.
//
// It is a module of its own, so that the product does not depend on the clients of the peers.
package main
