// Package witness notices that a hypervisor has paused this machine. Boottime stands still in such a pause, so the
// sidecar would trust its leases for too long. The hardware clock of a guest is emulated outside the guest, and
// usually runs on. The witness raises an alarm when that clock has gained on boottime. Package node decides what
// follows (DESIGN 4.5).
//
// # Guarantees
//
//   - The first reading after a pause of more than 2.2 s raises an alarm (TestOffset_FindsEveryLongPauseAtOnce).
//     Shorter pauses add up. A drift of up to 1 % raises none while the clock is read regularly.
//   - Compare uses only a reading that began after the call, unless that would take a tenth of the time. Then it
//     reuses one for up to 10 ms (TestCompare_ReusesAReadingOnlyAtTheLimit).
//   - Stalled readings hide no pause, also if many follow each other. Compare reports them, and AwaitReading reads
//     again (TestCompare_MissesNoPauseAfterStalls).
//   - A clock is slow if no reading has taken a millisecond or less for a minute, or ever
//     (TestAwaitReading_EndsWhenTheClockTurnsOutSlow).
//   - Readings that do not stall take at most a tenth of the time, also if the clock is slow
//     (TestCompare_TakesATenthOfTheTime).
//   - A slow or failing clock raises no alarm, and all checks of one write together wait less than 50 ms for
//     it (TestCompare_HardlyWaitsForASlowClock, TestCompare_OutlastsFailingReadings).
//
// Not guaranteed: that a pause is noticed while the clock is slow or failing, or if it stands still with the machine.
package witness
