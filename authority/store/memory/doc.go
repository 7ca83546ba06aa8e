// Package memory is a store that keeps its records in memory, for tests and simulations.
//
// A Database stands for a Postgres server, and each Store on it for one replica. A transaction
// takes the row locks of package postgres in the same order, and reads what is committed at each
// step. A Hook can suspend or fail a call between two steps.
//
// # Guarantees
//
//   - It keeps the guarantees of package store, and is safe for concurrent use (TestConformance).
//   - It starts no goroutine and no timer. Its only inputs are its calls and Config.Now. Every
//     list has a fixed order.
//   - A suspended transaction keeps its locks, and nobody sees its changes
//     (TestASuspendedTransactionKeepsItsLocks). A disconnected one loses them and cannot commit
//     (TestADisconnectedTransactionCannotCommit).
//   - A failure before the commit writes nothing (TestAFailedStepWritesAllOrNothing).
//   - The rules of the Postgres store notice a restored Snapshot (TestARestoreIsACut,
//     TestAFileCopyIsNoticedByARunningReplica).
//   - Transact, Heartbeat, Set and Due do not scan records that have ended.
//
// Not guaranteed: durability, the order in which waiting calls get a lock, or a lock timeout without
// a Hook.
//
// To test it:
//
//	go test ./authority/store/memory
package memory
