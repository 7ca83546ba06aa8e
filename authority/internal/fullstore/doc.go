// Package fullstore has the one store interface that the code of the authority uses.
//
// The interface store.Store is released and cannot grow, so later features have optional interfaces.
// Store has all of their methods. A type that embeds it, to count or to break one call, keeps every
// other method. So no wrapper can switch a rule off by accident.
//
// docs/internals/stores.md has the steps to add a method.
//
// # Guarantees
//
//   - Complete is the only place that asks a store for an optional interface.
//   - A store with only the released methods serves leases (TestComplete_ReleasedStoreServesLeases).
//     The fallbacks of its reads return what the indexed reads do (TestComplete_FallbacksReadLikeIndexes).
//   - LogMissingParts names each part that is off (TestLogMissingParts_NamesWhatIsOff), and logs
//     nothing for SQLite and Postgres (TestLogMissingParts_IsSilentForShippedStores).
//
// Not guaranteed: that a fallback is as fast as the method that it replaces, or reads one snapshot.
package fullstore
