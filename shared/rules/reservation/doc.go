// Package reservation decides about reservations, freezes and drains of a scope: whether there
// is room for one, how it ends, and what it leaves to other requests. Everything here is a
// function over values, and the caller provides the time.
//
// A reservation keeps units for its owner from its start until a lease consumes it, it is
// released, or it expires. A freeze ("no deployments until Monday") and a drain (a board is
// being repaired) close a scope to new leases, while running holders continue. A grant asks
// Room what is left for it.
//
// # Guarantees, and the tests that prove them
//
//   - At no time are more units reserved than the capacity plus what the policy allows to be
//     overbooked. Hard reservations never exceed the capacity
//     (TestNoInstantIsOverbooked,
//     TestOverbookingNeedsThePolicyAndNeverTouchesHardPromises).
//   - A refusal names what is in the way, its owner and its end
//     (TestConflictNamesTheOther, TestWhoeverIsRefusedReadsByWhomUntilWhenAndWhy).
//   - A hard reservation never shortens an existing lease. It is refused when a lease may still
//     run at its start (TestHardReservationNeverShortensALease), and limits leases that are
//     granted later (TestLaterGrantIsBoundedByAHardReservation). Its units are therefore free
//     when it starts (TestEveryHardPromiseIsKept).
//   - Only its owner can use an active reservation
//     (TestFC80_AnActiveReservationKeepsItsUnitsForItsOwner).
//   - A scope has at most MaxReservations reservations that have not ended
//     (TestAScopeHasAThousandReservationsAtMost).
//   - A renewal is checked like a new reservation
//     (TestRenewalIsCheckedLikeANewReservation).
//   - An ended reservation stays ended (TestEndedReservationStaysEnded), unless nothing ran under
//     the lease that it became (TestAPromiseStandsAgainWhenNothingRanUnderItsLease). None ends
//     by a clock that is in doubt (TestNoPromiseEndsByAClockInDoubt).
//   - A reservation is in force if any time within the ClockDoubt says so, and its stored state
//     follows the earliest one (TestDoubt_KeepsAReservationInForceAndStoresOnlyWhatIsCertain).
//   - Next returns every time at which the clock alone changes something
//     (TestNextIsWhenTimeAloneChangesSomething).
//
// # Not guaranteed
//
//   - Authority: a reservation opens no gate. A lease does.
//   - Room in a closed scope: a hard reservation ends as Failed when its scope is blocked,
//     drained or frozen at its start.
//   - Free units at the start of a soft reservation: an earlier lease may still be running.
//   - The full time of two hard reservations without a gap between them. The lock delay is taken
//     from the first.
package reservation
