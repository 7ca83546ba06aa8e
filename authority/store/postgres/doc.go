// Package postgres is the store for an authority with one or more replicas. It keeps the
// records in a Postgres database.
//
// A transaction takes one round trip if it can be decided on the record cache of this replica
// (cache.go). Any other takes two. The first pipeline begins the transaction, inserts the
// command ids and locks the scopes. Later statements of it load the leases, lock the sessions,
// and read generation, identity and clock. The second pipeline writes and commits. Each
// statement takes its snapshot when it runs, which is after the locks before it were granted
// (READ COMMITTED, whatever the default of the database is; FC-93, FC-94).
//
// # Guarantees
//
//   - It keeps the guarantees of package store.
//   - A decision on cached records is committed only if a load would have found the same
//     (TestI1_ADecisionOnMemoryIsNotCommittedAfterAnyChange, TestWhatIsRememberedIsWhatALoadFinds).
//     That includes a scope that was assumed to be new (TestI1_OnlyOneOfTwoReplicasCreatesAScope).
//   - Behind a pooler it keeps no state in a database session, so it works with PgBouncer in
//     transaction mode (FC-53).
//   - Behind a pooler, the end of a context sends no cancel request unless the server is stuck
//     (TestPooler_GetsNoCancelRequestForASlowStatement).
//   - No column that a heartbeat renews is indexed, so that renewals are HOT updates (FC-54).
//   - A COMMIT that gets a warning, no response, or an error that ends the connection is
//     ErrOutcomeUnknown and never a success.
//   - A standby, or a primary in recovery, is ErrUnavailable.
//
// Beside its tables, the role needs EXECUTE on pg_control_system, which is the default.
//
// Not guaranteed: safety with synchronous_commit off, or against a former primary that still
// accepts commits after the new one does (DESIGN 2).
package postgres
