// Package renewals measures how well a sidecar renews its session: how long renewals take, when the
// session was uncertain, and why. The keeper tells a [Monitor] what happens, and sends its reports
// with heartbeats. Time is an argument, and no decision about a lease reads a result.
//
// # Guarantees
//
//   - A healthy sidecar reports twice for each connection, and then no more
//     (TestAHealthyNodeFallsSilent).
//   - A report is resent until a heartbeat with it succeeds (TestAReportIsRepeatedUntilItArrives).
//   - An uncertain period is reported with the next heartbeat after its end, with the cause that took
//     much of its time (TestAnUncertainPeriodNamesItsCause).
//   - A disk that fails or hangs is reported with the next heartbeat, and so is its repair
//     (TestDisk_IsJudgedByRealWrites).
//   - A node that becomes slow says so with the next heartbeat. Other changes of the delay are
//     reported once in 20 intervals at most (TestChangesOfTheDelayAreReportedRarely).
//
// Not guaranteed: that the cause is the only one, or that periods survive the process.
package renewals
