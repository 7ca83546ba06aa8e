// Package decide decides the commands of one transaction. It runs them in order over the
// records that the store has loaded. Each command sees the changes of those before it, and
// the result has one row for each key (FC-96).
//
// The package is pure: the same commands over the same records give the same changes. A
// store may therefore call it again when it retries the transaction.
//
// # Guarantees
//
//   - A command id that the store knows writes nothing. The stored response is returned as
//     replayed, without a duration that would extend anything (FC-92). The same id with
//     another digest is a conflict.
//   - lease.Validate checks every change of a rule before it counts. If the check fails, that
//     command alone is refused as a defect, and nothing of it is written. A refusal harms no
//     other command of the batch.
//   - The response to every grant carries the receipt of its epoch (DESIGN 5.8).
//   - A verified receipt ahead of the store aborts the batch with *AheadError: the store has lost
//     data, and no lease is granted before the generation is raised.
//   - Two requests with one idempotency key in one batch are one execution
//     (TestI7_TwoCallersOfOneBatchAreOneExecution).
//
// # Queues
//
// New requests and waiting ones have one order, also when the new request does not wait.
// After the commands of a batch, the queues of its scopes are served once:
//
//   - A transaction that frees a scope also grants it to the next request, or marks the scope
//     as due (I9; TestI9_WhoeverFreesAScopeGrantsItOn).
//   - A set of scopes is granted as a whole or not at all. A request holds nothing while it
//     waits (I8; TestI8_ASetIsGrantedWholeOrNotAtAll). A set changes only in a transaction
//     that has locked all of its scopes. Any other transaction requests a follow-up with those locks
//     (Outcome.Again), and marks the scopes as due in case that request is lost.
//   - When all of these requests are lost, nobody waits at a free scope for longer than one
//     sweep. No random mixture of sets and units deadlocks
//     (TestFC35_I8_I9_RandomSetsNeverDeadlockAndNobodyIsForgotten).
//   - A transaction loads only the head of a queue. It grants nothing to a request that would
//     overtake one which was not loaded (TestNobodyOvertakesWhomATransactionHasNotSeen).
//     A follow-up loads whole queues if many waiters can join many holders.
//   - A grant, a claim or a release reads only the leases that concern it, and a summary of the others
//     (lease.HolderIndex). I1 is checked over all of them before the commit. The decisions are those of the
//     whole case (TestHolderIndex_ChangesNoDecisionOfRandomBatches).
//   - Only supersedable work is superseded, and it stops before the next request is granted
//     (TestFC32_..., TestFC37_...). A request that would wait for itself is refused
//     (TestFC33_..., TestFC107_...).
//   - A new priority moves a request in all of its queues at once, and is refused if it would
//     cause a deadlock (TestI9_ANewPriorityFreesAScope..., TestFC107_APriority...).
//   - Every request that ends without a grant is reported once, with what was in its way
//     (TestEveryRefusalIsReported...). Nothing is written for that.
//   - A request for any device gets free ones in queue order, all or none, whatever the free list
//     says (TestDevicesAreGrantedInOrderWhateverTheFreeListSays in package inmemory).
//
// Not guaranteed: an order between commands other than that of the batch.
package decide
