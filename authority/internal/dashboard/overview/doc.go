// Package overview keeps the present state of the whole authority in memory, for the pages of the
// dashboard. A Watcher reads everything that is alive, and derives a Board for each user: leases,
// queues, closed scopes and nodes with their states, the worst first, the cases that need
// somebody, and a short summary of who holds and who waits. No decision is made on a Board.
//
// # Guarantees
//
//   - The store is read only while a page is requested or open, and by one reader at a time,
//     however many pages there are. Reading takes at most a fifth of the time (TestManyReadersShareOneRead).
//   - A Board has only scopes that its user reads, and only nodes of that user's tenants
//     (TestI10_ABoardHasNothingOfOtherTenants).
//   - Fresh shows every change that was committed before the call (TestFreshSeesWhatWasCommitted).
//
// Not guaranteed: that a Board shows one moment. It is made of several reads.
//
// To test it:
//
//	make e2e PKG=./e2e/suites/dashboard
package overview
