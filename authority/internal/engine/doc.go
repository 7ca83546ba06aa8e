// Package engine sends commands and heartbeats to the store. It combines them into few
// transactions, keeps the expiry pause of this replica, and retries after failures of the
// infrastructure with the same command ids (DESIGN 5.4).
//
// # Two lanes
//
// One writer handles all commands. While one transaction is in flight, new commands are
// collected for the next one, without a timer. Heartbeats have a lane and a statement of
// their own. A session with a locked row is renewed separately, so that it delays no other
// session (FC-106).
//
// # Without goroutines
//
// With Options.Scheduler the same code runs on the goroutines of the callers, for simulations.
// The first caller becomes the writer. It runs transactions, and those that follow from them, until the
// queue is empty. Commands that arrive while it waits for the store form its next batch
// (TestCommandsBehindASuspendedWriterFormOneBatch). Each heartbeat is a statement of its own.
//
// # Guarantees
//
//   - The context of a caller never cancels a commit. If the context ends first, Do returns
//     its error and the command continues. A retry with the same id returns the outcome
//     (FC-55). A command that the writer has not taken yet is dropped.
//   - A refusal by the rules is a response, not an error. After an infrastructure error the engine retries
//     with the same ids, a limited number of times and with jitter. It splits a batch that
//     conflicts, so that one locked scope delays only its own commands for long.
//   - The expiry pause is evaluated in the transaction that uses it (DESIGN 4.2).
//   - No transaction is decided on a store that may have lost data. The engine first raises the
//     generation and begins a full expiry pause (DESIGN 5.8). It has three signs of a data loss: the
//     identity of the database has changed, the row that this process has stored (its incarnation)
//     is gone, or a node shows a verified receipt for an epoch that the store has not reached.
//   - After a data loss, a replica first stores again the restrictions that it knows, such as freezes
//     and revocations. Only then does it run commands (TestMerge_PrecedesEveryCommandOfALateReplica).
//     It saves an operator's decision beside its restore marker file before anybody gets the response.
//   - A replica that starts after a data loss pauses too, until one replica has waited out the pause
//     by its own clock (TestFC98_AClockSteppedAheadSparesNoStartThePause).
//   - A transaction cannot serve a queue unless it has locked every scope that the waiters ask for.
//     A second transaction then serves the queue at once. If the second one is lost, the scope
//     stays marked as due, and the next periodic sweep serves it
//     (TestFC30_NobodyWaitsAtAFreeScopeForLongerThanOneSweep). Transactions that change
//     nothing cause no further ones.
//   - The engine buffers a limited number of commands and of heartbeats. What does not fit is
//     refused with ErrOverloaded, and never dropped silently.
//
// Not guaranteed: order between two callers.
package engine
