// Package drain brings about the moment at which a sidecar can stop without cutting a call.
//
// From the start of a stop, the local API and the leaders take no new job (Entrance.IsStopping). The sidecar serves
// the running ones until the gate has nothing in flight, or until ten seconds are left. Then it pauses its Entrance,
// so that new connections wait for the next process, finishes what has come in before, and shuts it.
//
// # Guarantees
//
//   - The sidecar serves while a call is in flight (TestAwait_ServesUntilNothingIsInFlight).
//   - A connection that was accepted just before is finished, if its call begins within a quarter of a
//     second (TestAwait_FinishesACallThatWasAcceptedJustBefore).
//   - A client has the same time for its next write on an open connection, however long the last one took
//     (TestAwait_LeavesTimeForTheWriteAfterASlowOne).
//   - New writes wait in the last ten seconds (TestAwait_PausesNewWritesInItsLastTenSeconds). Before that they wait
//     only for a moment (TestAwait_ResumesIfALongCallBeginsAtTheIdleMoment).
//   - A later connection stays in the queue of its socket (TestEntrance_LeavesLaterConnectionsToTheNextProcess).
//   - It also waits for a connection without a permit, and for a request that waits for its hold
//     (TestAwait_WaitsForWorkWithoutAPermit).
//   - It does not wait for a raw connection of a controller under the policy free, nor for a quiet one to a
//     borrowed device (TestAwait_SkipsOnlyEndlessConnections). Their other calls still count
//     (TestAwait_WaitsForAWriteBesideAnEndlessConnection).
//   - A write that comes on an idle connection in the instant of the stop is finished, or finds that connection
//     closed and is not sent (TestAwait_FinishesAWriteOnAnIdleConnection).
//   - The wait ends at its timeout, or when it is cut short (TestAwait_EndsAtItsTimeoutOrWhenCutShort).
//
// Not guaranteed: an HTTP read, which can be a watch without an end. It has only the grace of the proxy.
package drain
