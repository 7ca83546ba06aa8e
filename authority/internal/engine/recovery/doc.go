// Package recovery has the rules by which replicas survive a failover of their database (DESIGN 5.7,
// 5.8). The replicas know what they have told the nodes. So after a failover they write again what
// the database has lost, and go on. It is pure: the engine does the I/O.
//
//	state.go        the states of a replica, and what moves it between them
//	membership.go   who may serve, so that every replica that has served is known
//	log.go          what one replica has committed and told
//	checkin.go      what it tells a recovery, and when the recovery is complete
//	wait.go         how long a recovery, a start and a stop wait for each other
//	replay.go       the transaction that writes the lost commits; digest.go and nodes.go serve it
//	restrictions.go what a recovery that fails still takes from the check-ins
//	legacy.go       what replicas of the release before send and expect in check-ins
//
// # Guarantees
//
//   - A replica serves only after a member has learned its name, in place of a member, or after the
//     pause of a data loss. So a recovery that all stored replicas complete has missed no grant
//     (TestFC97_ANewcomerServesAtOnceOnlyIfSomethingCoversTheDatabase,
//     TestFC51_AFailoverIsADataLossUnlessTheReplicasKnowEverything, both in package engine).
//   - Lost commits are written only in an order in which each finds the rows that it had read. A
//     commit without a response that anybody has seen fails the recovery
//     (TestFC51_LostCommitsAreWrittenInTheirOrder,
//     TestFC51_ACommitThatNoLogHasFailsTheRecoveryIfSomebodyHasSeenIt).
//   - A recovery reads only the rows that the logs name.
//
// Not guaranteed: anything if the operator has declared failovers lossless, a failover has lost a
// commit, and the replica that made it is missing.
package recovery
