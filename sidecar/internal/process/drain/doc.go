// Package drain finds the moment at which a sidecar can stop without cutting a call.
//
// The sidecar serves until the gate has nothing in flight. Then it shuts its Entrance, so that new
// connections wait for the next process, and finishes what has come in before.
//
// # Guarantees
//
//   - The sidecar serves while a call is in flight (TestAwait_ServesUntilNothingIsInFlight).
//   - A connection that was accepted just before is finished, if its call begins within a quarter of a
//     second (TestAwait_FinishesACallThatWasAcceptedJustBefore).
//   - A later connection stays in the queue of its socket (TestEntrance_LeavesLaterConnectionsToTheNextProcess).
//   - The wait ends at its timeout, or when it is cut short (TestAwait_EndsAtItsTimeoutOrWhenCutShort).
//
// Not guaranteed: a request that comes on an idle connection in the instant of the stop. It has only the
// grace of the proxy.
package drain
