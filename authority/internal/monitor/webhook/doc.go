// Package webhook sends events of scopes to HTTP receivers, signed as Standard Webhooks specifies
// (https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md).
//
// The audit log is the outbox: its line is committed with the event. Each
// webhook has a cursor in that log. A replica claims the cursor with a compare-and-swap, sends one
// message, and moves the cursor. The claim and the backoff are both a time in the cursor before which
// no replica sends. No transaction causes an overdue lease, so a periodic scan writes that line.
//
// # Guarantees
//
//   - Each event is sent in order, also if its scope has reopened since (TestEachEventIsSentInOrder).
//   - A block that a reset hook takes is sent only if no hook ends it in time, and its end only if it was sent
//     (TestBlocked_IsSilentWhileAHookTakesTheScope, TestBlocked_IsSentWhenTheResetIsOverdue).
//   - One replica sends at a time, and another one continues when its claim has expired
//     (TestOneReplicaSendsAndAnotherTakesOver).
//   - A failed message is retried with backoff under the same id, for a day
//     (TestAFailedMessageIsRetriedWithBackoffForADay).
//   - After the status 410 nothing is sent until a reload, and events wait for a day
//     (TestDeliver_StopsAt410UntilAReload).
//   - A receiver that hangs delays no grant, no other webhook and no shutdown (TestAHangingReceiverDelaysNothing).
//   - No error, log line or status has a part of the URL or the key (TestSecretsAreNeverShown).
//   - In the format slack, users' text is inside code that it cannot end (TestUsersTextStaysInItsCodeBlock).
//
// Not guaranteed: that a message arrives only once, or that an event is sent whose audit line a
// failover or a restore has lost.
package webhook
