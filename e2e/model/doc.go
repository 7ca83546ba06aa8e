// Package model searches every order of events in a small world, within bounds. The world runs the
// product: the core of sidecar/node, the decisions of sidecar/gate, and one replica of
// authority/inmemory. This package supplies only clocks, disks, callers and the network.
//
// # Properties, checked after every move
//
//   - At most one hold lets effects pass, new ones or ones that were admitted before (I1, I5).
//   - No gate is open under a lease that has ended, unless the database was restored. A failover that the
//     replica has recovered from is no exception.
//   - The scope is not granted while any gate is open, and no gate opens after a later grant (I5).
//   - The epoch of a grant is above every earlier one, also after a restore (I2).
//   - Neither lease.Validate nor a constraint of the store refuses what a request changes.
//   - A reconciling scope is not granted over a call without an outcome, until a person has
//     accepted that (I6).
//
// # What is searched
//
// A scenario has two nodes, one exclusive scope, a first state and [Bounds]. The search is breadth
// first and has no limit on states, so it covers all of its bounds, and a failure prints a shortest
// trace. Package memo runs each transition of a machine or of the authority once. `make model`
// prints bounds and counts. With LONG=1, one more request reaches the authority on each path.
//
// Each scenario asserts a least number of states, so that it cannot shrink unseen. It must fail when
// the world defeats its guard ([Off]), or when e2e/mutants removes the guard from the source.
//
// TestI1_ExhaustiveSearchWithLiveGrants runs the scenarios with Config.Live. It shows that neither a
// caller nor a waiter has to claim such a grant, although answers and pushed grants are lost,
// repeated and overtaken.
//
// Random walks make all moves without bounds, on three nodes whose clocks run apart.
//
// Not guaranteed: anything beyond the printed bounds, or progress. Timers and sweeps run only when
// time passes, in whole ticks. A request is one step of the authority. Hints without a grant are not
// delivered: the move [Doubt] causes a fetch at any time instead. Several scopes or replicas, failed
// writes, the kill of commands and reset hooks are left to e2e/sim, and goroutines to e2e/suites/chaos.
package model
