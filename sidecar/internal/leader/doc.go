// Package leader fences an unchanged Kubernetes controller by its own Lease. The controller calls the
// API server at a fixed address of the sidecar. Its first write of the Lease acquires a scope, and
// every other write is an effect of that hold.
//
//	standby ──writes the Lease──► holds the scope ──the API server accepts──► leader
//	leader ──steps down, exits, or does not renew in time; or the hold is lost──► standby
//
// A request names no hold. The kernel says which socket has sent it, and /proc which process has
// that socket. A credential could not replace this: replicas share a service account, and its token
// changes. A descendant of the leader is known by a mark that it has inherited (see mark).
//
// # Guarantees
//
//   - Only the process that has written the Lease and its descendants write under the hold, over whatever
//     connection (TestAFormerLeaderCannotWriteUnderItsSuccessorsHold), and only after the API server has
//     accepted that (TestARejectedClaimElectsNobody).
//   - A descendant writes only under the hold under which the leader started it or its ancestor
//     (TestDescendant_NeverWritesUnderALaterHold), also as an adopted orphan
//     (TestDescendant_KeepsItsHoldWhenTheLeaderAdoptsIt), over an inherited connection
//     (TestDescendant_NeverWritesOverAConnectionOfALaterHold), and after a restart of the sidecar
//     (TestRestart_GivesNoLaterHoldToAnOldChild). It never writes the Lease (TestDescendant_CannotWriteTheLease).
//   - A write costs no more beside other processes (TestDescendant_CostsNoMoreBesideOtherProcesses). They are
//     read only to find a candidate, and once for a connection that is older than the hold.
//   - No other process ends a leadership, whatever it writes into the Lease
//     (TestAnotherProcessCannotOustTheLeader).
//   - A renewal counts from its arrival, and revives no leadership
//     (TestARenewalInFlightDuringAFreezeRevivesNothing).
//   - No successor is elected while a write is in flight (TestASuccessorWaitsForWritesInFlight).
//   - After a loss the renewals of a process are rejected for one duration of the Lease
//     (TestAfterALossRenewalsAreRejectedForOneDuration).
//   - A leader recovers only if the scope has had neither another holder nor a force release since
//     (TestRecovery_GivesUpIfItsWorkMayBeOutdated).
//   - A leader keeps its epoch over a restart of the sidecar (TestALeaderKeepsItsHoldOverARestart), and
//     need not renew before it writes (TestRestart_LeaderWritesBeforeItsNextRenewal).
//   - A sidecar that stops elects nobody. In its last seconds a leader renews, and its other writes wait for the
//     next process (TestStop_LetsTheLeaderRenewAndRedirectsItsWrites).
//   - With session.grace, a leader renews while the authority is away, and its other writes wait
//     (TestElection_LeaderOutlastsAnOutage). A candidate needs a confirmed hold
//     (TestElection_OnlyALeaderRenewsAfterARestartInAnOutage).
//   - A standby keeps its reads, its LeaseCandidate and the declared routes (TestAStandbyKeepsReadsAndDeclaredRoutes).
//   - Calls to other providers are fenced in the same way (TestOtherProvidersAreFencedByTheLease).
//   - Reads and renewals use HTTP/2, whose pings find a silent connection (TestServer_ReadsAndRenewsOverHTTP2).
//   - The controller keeps the cluster's CA, also after its rotation (TestClientFiles_FollowTheClustersCA).
//   - A process that the sidecar cannot see writes nothing (TestAnInvisibleProcessOnlyReads).
//
// # Not guaranteed
//
// Anything about controllers that share a process, or that reach the sidecar through one relay. A
// process that wins another election can itself send what it prepared in its earlier leadership. A child
// that uses a connection which the leader still has open counts as the leader.
package leader
