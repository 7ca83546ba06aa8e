// Package sweeper does the work that no request asks for. It ends expired leases, breaks
// deadlocks, collects the reports of nodes after a data loss, and deletes old records.
// Maintenance is the work, and Sweeper the timer that starts it.
//
// Guarantees: the loop never stops because of an error, and each round has its own deadline.
// However many scopes are closed, each has its turn (TestEveryClosedScopeHasItsTurn). The node of a
// job is deleted also if its sidecar was killed (TestTheNodeOfAKilledJobIsForgotten), but not while a
// scope waits for its report (TestFC51_TheNodeOfAJobStaysWhileAScopeWaitsForItsReport). The same holds
// for a machine whose certificate has expired (TestPrune_ForgetsMachinesThatAreGone,
// TestPrune_KeepsMachinesWhileARecoveryNeedsThem). Pruning does more when it is behind
// (TestPrune_DoublesItsBatchWhileItIsBehind), and delays no sweep (TestSweepsContinueDuringAPrune).
//
// Not guaranteed: when an expired lease is ended. Without a sweeper the next request for its
// scope ends the old lease itself (FC-08).
package sweeper
