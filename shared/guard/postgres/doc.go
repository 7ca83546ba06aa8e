// Package postgres protects a service that keeps its data in Postgres. The marks are in a table
// beside the data, and each mark is raised in the transaction of the write that it protects
// (DESIGN 3, Epoch 6).
//
// A service in Go calls Fence in its transaction. All others use SQL:
//
//	SELECT forgeyard.fence('acme/migration:orders', <token>, '<lease>');
//	SELECT forgeyard.fence('acme/migration:orders');
//	SELECT forgeyard.fence_table('orders', 'acme/migration:orders');
//
// The first statement fences its own transaction. The second one does the same with the token of
// the connection, for migrations in files. The third makes a table refuse every write without a
// valid token in its transaction. The token of the connection counts there too, so that an
// existing service needs no change. The setting forgeyard.fence gives a connection its token:
//
//	PGOPTIONS="-c forgeyard.fence=$FORGEYARD_SCOPE,$FORGEYARD_EPOCH,$FORGEYARD_LEASE"
//
// # Guarantees
//
//   - A write of an older lease never commits after a write of a newer one. A holder works only on data
//     that has each commit of the holder before, or it fails with SQLSTATE 40001. Under READ COMMITTED,
//     fence waits and passes (TestConformance, TestHandovers_PayNothingTwiceAndKeepTheOrderOfCommits,
//     TestHandover_FailsASnapshotThatLacksTheAwaitedCommit). The script explains how.
//   - That failure shuts the older holder out, so that the retry passes
//     (TestHandover_ShutsOutTheOlderHolderUntilTheRetry).
//   - Once a transaction with a token has committed, those with the same token run side by side
//     and use no multixact (TestFence_AdmitsOneHolderSideBySide, TestFence_UsesNoMultixact).
//   - A newer holder waits only for the transactions that were open when it came. Later ones of the
//     older holder are refused at once (TestFence_RefusesTheOlderHolderWhileANewerOneWaits).
//   - A fenced table is fenced whatever table a statement names: its partitions, its children, and
//     itself as one of them (TestAPartOfAnotherTableIsFencedWhateverTableIsNamed).
//   - A write that is rolled back leaves no mark. A token from a savepoint that is rolled back does
//     not count (TestTheMarkIsRaisedInTheTransactionOfTheWrite,
//     TestAFencedTableTakesNoWriteWithoutAToken).
//   - Refusals have their own SQLSTATEs, YF001 to YF003, which no driver retries by itself.
//     Postgres writes them to its log.
//   - The script may run at every start (TestInstallMayRunAgainAndInManyProcessesAtOnce).
//     Data 0.9: over an older guard it waits for the open fenced transactions, and keeps the marks
//     (TestSQLGuard in e2e/suites/versions).
//   - A role that may fence cannot lower a mark (TestAnyRoleCanFenceAndNoneCanLowerAMark).
//   - A restored dump refuses old leases, in another cluster too
//     (TestARestoredDumpKeepsItsMarksUntilItsOwnerDeletesThem).
//
// LONG=1 go test -run TestHandovers plays 1,000 random handovers. The tests use the Postgres of the first
// pg_config on PATH.
//
// # Not guaranteed
//
//   - Protection of a read before a holder's first fenced transaction. Under READ COMMITTED, the same is
//     true within that transaction, for a statement that began before the first fenced one. So each
//     holder begins with a call of fence.
//   - The check of a snapshot in a statement that had begun before the guard was upgraded, if another
//     connection of its holder raises the mark.
//   - That the first retry passes if several older holders still write, or if the snapshot lacked even the
//     first commit of one. Each failure shuts out one holder, and the guard remembers the last 16.
//   - That a token is genuine. A role that may connect can show any token, even one that is so high
//     that no later holder passes. The owner of the schema can delete that row.
//   - Protection of statements outside a transaction (CREATE INDEX CONCURRENTLY), and of changes to
//     the definition of a fenced table by a transaction that does not call fence.
//   - Protection against anything that disables triggers: session_replication_role, a superuser.
//   - Speed for bulk writes to a fenced table. They take about twice as long, because each row is
//     checked (a million copied rows: 1.3 s instead of 600 ms).
//   - That the first transactions of a holder run side by side. One of them raises the mark, and the
//     others wait for its end. Above READ COMMITTED they then fail with SQLSTATE 40001, because they
//     cannot read the new mark, and so cannot tell it from that of a newer holder.
//   - Speed for a connection that alternates between scopes while another transaction stays open for
//     long. It updates a row for each scope, and reads the versions that Postgres must keep meanwhile.
//   - That a call of fence outlasts a RESET ALL in its transaction.
//   - That transactions which show two tokens of one slot never deadlock.
//   - That one transaction can fence much more than 10,000 slots under the default
//     max_locks_per_transaction. Each takes an advisory lock (TestFence_TakesAllUnitsOfTheLargestScope).
//   - That a newer holder never waits. It waits for an open transaction of the older holder, even of
//     a paused one. Set idle_in_transaction_session_timeout.
package postgres
