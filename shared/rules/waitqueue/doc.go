// Package waitqueue decides the order in which waiting requests are served: which of them can
// be granted with the units that are free, and whether a new request would close a deadlock cycle
// of waiters. Everything here is a function over values, and the caller provides the time.
//
// # Guarantees, and the tests that prove them
//
//   - Time never changes the order of two waiters, and it is the same in every queue. Aging
//     therefore needs no re-sorting (TestKeyOrderNeverChanges).
//   - Overtaking is limited. A request that is served before an earlier waiter of priority p
//     came at most (MaxPriority-p)*aging after it, unless one of the rules below applies
//     (TestSimulate_NobodyIsOvertakenBeyondTheBound,
//     TestFC34_TheWholeIsNotStarvedBySmallOnes).
//   - A waiter for a set of scopes holds nothing while it waits. The first waiter that is not
//     parked is the head of each of its queues. Sets that are requested in opposite order can
//     therefore not deadlock (TestFC35_SetsNeverDeadlock).
//   - A request for one scope passes a set only until PassUntil, and only where the policy has
//     given the set such a time (TestFC34_ASetIsPassedOnlyWithinItsBound in package decide).
//   - In mode latest a request replaces only older builds of the same work, and takes over
//     their position (TestLatestReplacesOnlyOlderVersionsOfTheSameWork).
//   - A parked waiter lets others pass, and keeps its position
//     (TestParkedWaiterHoldsUpNobody).
//   - A request that would wait for a holder which waits for the request itself is found before
//     it enters a queue (TestFC107_RingThroughASetIsFound).
//
// Not guaranteed: a limit on how long the holders before a waiter keep the scope.
package waitqueue
