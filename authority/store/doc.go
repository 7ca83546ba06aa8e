// Package store defines how the engine reads and writes the records of the authority. The
// packages postgres, sqlite and memory implement it.
//
// A store does not know the rules. Its main method is Transact. It locks the records, loads
// them in later statements, and reads the generation, the identity of the database and, last,
// the clock. Then it calls decide once with everything that it has loaded, writes what decide
// returns, and commits (DESIGN 5.2, 5.3).
//
// # Guarantees of every implementation (proved by package storetest)
//
//   - The first statement inserts the command ids of a batch. A second transaction with the
//     same id waits there, and reads the stored result only afterwards (FC-95).
//   - Locks are taken in this order: command ids, scopes by id, idempotency records by id,
//     sessions by id. Each step is one sorted statement that returns only the locked rows.
//     Leases are loaded in a later statement (FC-93), the generation after the scope locks
//     (FC-94).
//   - The first waiters of a queue are loaded after the scope locks, with their sessions
//     locked (FC-93). The cost does not grow with the queue, and is zero for a scope without
//     waiters.
//   - An idempotency record is locked by its name, even before it exists, and loaded with the
//     session of its owner. It is deleted only when it has an outcome and its retention has passed (FC-66).
//   - One row for each key is written (FC-96). Epochs are columns, never a sequence (FC-50).
//   - The context of a caller never cancels a commit (FC-55). An error that leaves the outcome
//     open is ErrOutcomeUnknown: the same command ids may be sent again, and run once.
//   - Heartbeat renews each row as if on its own: a locked row delays no other one (FC-106).
//
// Not guaranteed: fairness between batches, or that a read outside Transact is newer than the
// last commit.
//
// Most tests are those of the stores:
//
//	go test ./authority/store/...
package store
