// Package localapi serves controllers on this machine: gRPC, JSON and the calls of package localrpc
// on a unix socket.
//
// The kernel identifies the caller (SO_PEERCRED); no field of a request does. A hold is
// bound to the stream of the caller, to a process or, on request, to a time. When that ends,
// the hold ends at once, as an unclean end (DESIGN 6.9; FC-12).
//
// # Guarantees
//
//   - The socket has mode 0600. The sidecar replaces a stale socket, but not one on which
//     another process listens.
//   - A caller sees and uses only the keys of holds of its own user. Root sees every hold,
//     but only its own keys.
//   - A process is identified by pid and start time, so a reused pid keeps no hold alive
//     (FC-104).
//   - A reconciler learns of every blocked scope of its kinds within an interval, also when a
//     hint is lost (TestI6_ReconcilingWithCurl).
//   - A request for several scopes is one hold. Its first key stands for all scopes, and each
//     scope has its own key for requests to providers.
//   - Only the same user can share a hold within an operation, by its key or by the name of
//     the operation (sidecar/keeper: TestFC33_OthersShareNothing).
//   - A declared effect has an unknown outcome if its process ends without reporting one
//     (TestFC12_AnEffectEndsUnknownWithItsProcess).
//   - A request with an idempotency key is executed by the process that began it, or by a
//     caller with the key of its hold. Others can inspect it but not complete it
//     (TestAnotherProcessInspectsAndDoesNotComplete). If the process or the hold ends without
//     an outcome, also during a restart of the sidecar, the outcome is unknown
//     (TestFC66_AnAttemptEndsUnknownWithItsProcess, TestFC66_AnAttemptOfAHoldEndsWithIt).
//   - A retried call gets its first result, also after its hold has ended and after a restart
//     (TestI7_ALateRetryOfAnAcquireTakesNoNewLease, TestI7_ARetriedReleaseGetsItsFirstResult).
//   - KillCommand signals only descendants of exactly the caller (TestFC104_NoChildOfAReusedPidIsKilled).
//   - The children of a relay of the socket are not killed for the Go client behind it (TestEffect_KillsNoChildOfARelay).
//   - SearchProcesses finds a command below its caller, and after the end of that caller by its environment
//     (TestI5_SearchProcesses_FindsWhatCannotBeKilled).
//   - During a stop, a new job waits for the next process, and a part of a running one is served
//     (TestIsNewJob, TestStop_HoldsBackANewJobUntilTheProcessEnds).
//   - A refusal of bad input names the field, the value and what is allowed.
//
// Not guaranteed: protection from another process of the same user.
package localapi
