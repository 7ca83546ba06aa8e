// Package domaincache is what one replica knows of the domains: the stored state by its version, the
// newest state that the replica has ever seen, and whether the replica is in (DESIGN 5.10, S4).
//
// The engine asks it in every transaction and before every renewal. Package sites keeps it up to date.
//
// # Guarantees
//
//   - A transaction gets the map of the version that it has read under its locks, or none.
//   - A replica that is out, or whose site has not rejoined since a raise or a restore, neither
//     grants nor renews.
//   - A slow read never replaces one that began later, nor a concurrent one that has found a newer state.
//
// Not guaranteed: that a replica stops renewing in the moment when another one loses a domain. It does
// so with its next renewal.
package domaincache
