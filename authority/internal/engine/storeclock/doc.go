// Package storeclock compares the clock of the store with the boottime of this replica, and
// decides whether leases may expire at present (DESIGN 4.2).
//
// It reads boottime before and after each reading of the store's clock. The difference of
// the two clocks is therefore known as an interval. A slow response widens the interval, and
// does not look like a clock that was stepped.
//
// Guarantees: an expiry pause begins
//
//   - with the first reading,
//   - when the two clocks differ by more than lock_delay/4 from before; steps that are too
//     small by themselves add up (TestSmallStepsAddUp),
//   - when a response is so late that it cannot rule out such a step
//     (TestObserve_PausesForALateResponseAndCountsNoStep),
//   - when this replica could commit nothing for longer than one interval,
//   - when the store may have lost data.
//
// A reading that a transaction gives to a Watch counts in that same transaction. A step back
// by less than lock_delay may stay hidden behind a slow response. The rules therefore treat
// deadlines up to max_ttl + lock_delay ahead as pending.
//
// A pause is short. For deadlines that lie further ahead, such as the end of a freeze, a Reference
// says by how much the store's clock may be wrong, for as long as another clock contradicts it
// (TestReference_DoubtsAClockThatAnotherContradicts).
//
// Not guaranteed: detection of a slew. Margin and lock delay cover it (DESIGN 4.6). The package
// reads no clock and holds no lock.
package storeclock
