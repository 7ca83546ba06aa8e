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
// Not guaranteed: an exact quota or rate for a tenant whose nodes use several replicas. Each replica
// allows the whole rate, and can use up what was left of the quota at its last recount. While recounts
// fail, it works from the last one that succeeded. A node can exceed its own quota only after it has
// moved to another replica, until the next recount. That quota counts only the leases of its present
// session. A restart or a change of the quotas gives every rate a new burst, and so does a node's move.
// Inner runs that ask at the same moment can each be granted the same remainder of a quota.
package quota
