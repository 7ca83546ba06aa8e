// Package quota limits how many leases and waiting requests a tenant or a node has, and how
// often it asks. Each replica decides from its own ledger. Its own commits update the ledger
// at once, and a periodic read of the store brings in those of other replicas.
//
// # Guarantees
//
//   - One replica never admits more than a quota allows, however many requests arrive at once
//     (TestSimultaneousRequestsNeverExceedAQuota). The exception is an operation that is under way,
//     for which the others may wait: see [Ticket] (TestEachLevelOfNestingMayUseAQuotaOnceMore).
//   - A read of the store neither loses nor doubles a change that was committed meanwhile
//     (TestARecountKeepsWhatChangedWhileItRead).
//   - The cost of a request does not depend on what is held. Without rules a request takes no
//     lock, and the store is never read (TestWithoutQuotasTheStoreIsNeverRead).
//   - A refused request uses up no rate (TestARefusedRequestUsesUpNoRate).
//
// Not guaranteed: an exact quota or rate for a tenant whose nodes use several replicas.
// docs/reference/authority.md gives the bounds.
package quota
