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
//   - Readings take at most a tenth of the time, also if they are slow (TestCompare_TakesATenthOfTheTime).
//   - A slow or failing reading raises no alarm, and all checks of one write together wait less than 50 ms for
//     it (TestCompare_HardlyWaitsForASlowClock, TestCompare_OutlastsFailingReadings).
//
// Not guaranteed: that a pause is noticed while readings fail or are too slow, or if the hardware clock stands still
// with the machine.
package witness
