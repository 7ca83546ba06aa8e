// Package scale measures how the product behaves with much of something: sidecars, leases, scopes,
// waiters, effects and history. `make bench-scale` runs its benchmarks. At their end they print
// each figure beside its target, as Markdown for docs/internals/benchmarks.md.
//
// The benchmarks named Way time each way to use the product at two sizes, beside a plain baseline. They print a
// table of their own, for docs/reference/performance.md. A new command, client or guard gets a row there.
// Those named WayJob time what a job does under its lease. Most have the same work without Forgeyard as their baseline.
//
// A benchmark fails when a result is wrong, for example when a lease is lost. It does not fail when a
// figure misses its target, because figures depend on the machine.
//
// Variables: LONG=1 watches the fleet for five minutes, and pruning for ten on each store. PRUNE_FOR sets
// another length for pruning, NODES the size of the fleet, and PROFILES a folder for profiles of the authority.
// LONG=1 also adds an aged store of ten times the size. OTHER names a folder of programs with the same schema,
// which then read the aged store too.
//
// Its test counts the cancel requests of a healthy replica behind PgBouncer. With LONG=1, it makes 30 starts,
// and then browses an aged store for ten minutes.
package scale
