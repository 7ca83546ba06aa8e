// Package once tracks the requests with an idempotency key that processes of this node
// execute, from the request to the authority until the authority has the outcome.
//
//	Begin:    durable here -> ask the authority -> begun -> durable -> answer the caller
//	Complete: durable here -> tell the authority, at once or when it answers again
//
// # Guarantees
//
//   - No request is executed twice, and the authority does not list an ended execution as
//     running for ever, whichever part is silent, lost or restarted
//     (TestI7_RandomFaultsNeverExecuteTwice).
//   - A caller is told to execute a request only after the authority has chosen it
//     (TestNothingBeginsWithoutTheAuthority).
//   - If the process or the hold of an execution ends without an outcome, the outcome is
//     unknown at once, and not only after the session of this node has ended
//     (TestFC66_AnAttemptThatIsAbandonedIsUnknownAtOnce).
//   - Executions survive a restart of the sidecar. A running one can still report its
//     outcome. One that ended with the previous process or the machine is reported as unknown
//     (TestI11_ARestartForgetsNoAttempt).
//   - An outcome that the authority cannot receive is stored and sent later
//     (TestAnOutcomeIsKeptUntilTheAuthorityIsBack).
//   - If the authority has recorded an execution but no caller was told of it, the record is
//     withdrawn: nothing was executed, and the key is free
//     (TestWhatNobodyWasToldOfIsTakenBack). That is also so after the session of the node has
//     ended, unless somebody was told before that the outcome is unknown, or the data directory
//     can be an older copy, such as after a restart of the machine
//     (TestWhatNobodyWasToldOfIsTakenBackInTheNextSession).
//   - The authority records an outcome even if it has lost the beginning of the execution in a
//     restore or failover (TestFC51_AnOutcomeSurvivesACutOfHistory).
//   - After data loss, the node reports again what runs on it, before the authority lets another
//     node begin that (TestFC51_WhatRunsIsNotBegunElsewhereAfterACut). It also resends the latest
//     outcomes that the authority has lost (TestFC51_AnOutcomeThatTheAuthorityHadIsReportedAgain).
//   - A repeated outcome gets the same response as the first one
//     (TestI7_ARepeatedOutcomeIsAnsweredLikeTheFirst).
//   - A caller that waits for an execution is woken when it ends, also if the hint overtakes the
//     response (TestAwait_KeepsAHintThatOvertakesTheResponse). Without a hint it asks again after
//     some seconds (TestAwait_AsksAgainWithoutAHint).
//
// Not guaranteed: that an execution stops when the session has ended and its outcome counts as
// unknown for others; use a hold for that. Nor that a process reports the truth, nor that a
// late outcome is accepted from callers that shared an ended hold.
package once
