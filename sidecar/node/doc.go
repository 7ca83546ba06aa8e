// Package node decides everything that a sidecar does about its leases. It is a state machine without
// goroutines, clocks or I/O: [Node.Step] takes a [Moment] and an [Event], and returns [Work]. The same
// [Config] and events give the same work. Package keeper runs it in a sidecar, and the simulator and
// the exhaustive search run it in virtual time.
//
// # Where things are
//
//	event.go, work.go           what goes in and what comes out
//	callers.go, messages.go     what the node exchanges with its callers, and with the authority
//	hold.go, registry.go        one hold with its stages, and the table of all holds
//	requests.go, queue.go       a request is sent, and waits in the authority's queue
//	refusals.go                 or is refused
//	formerrequests.go           a request of the previous process waits for its caller
//	sharing.go, localqueue.go        a request inside a hold shares its lease, one request at a time
//	jobdevices.go               a request uses the devices of its job
//	lineage.go                  a request waits for another job of its lineage
//	claims.go                   a grant is stored and claimed, and its gate opens
//	session.go, heartbeat.go    the session is registered and renewed
//	trust.go                    and relied on for a time
//	alarms.go                   unless the machine may have been paused
//	leaseset.go                 the holds follow the authority's set
//	losses.go                   a lease counts as lost
//	clients.go                  a frozen client loses its holds
//	jobs.go                     a call belongs to every lease of its job
//	steps.go                    and to the steps of that job which may have made it
//	suspension.go               a hold with paused work outlasts its hard deadline
//	delegations.go, uses.go     a scope stays on this node, which grants it and reports that
//	releases.go, quiescence.go  a lease is released when nothing acts under it
//	remotework.go               the same for a command on another machine
//	survivors.go                and when a search has found none of its processes
//	interruptions.go            its release says whether its job has ended by itself
//	proofs.go                   and whether that job cannot have written
//	ports.go                    and when none of them has a port of its device open
//	stepstops.go                and when the running step of a job that has lost it was stopped
//	resethooks.go, results.go   a reset hook runs before the release, and a success is kept until it is recorded
//	accounts.go                 the node reports the effects of a lease that ended without a release
//	storage.go, restart.go      what is on disk before what is sent, and what the next process makes of it
//
// The requests of a job to providers do not pass through the node. Package sidecar/internal/egress
// records them in the journal before they are sent.
//
// # Cost
//
// An event costs what it changes, whatever else the node holds (TestTheWorkOfAnEventDoesNotGrow). A
// heartbeat moves one [Trust] for all holds. Only a whole set, and a session that begins, fails or ends,
// make the node look at every hold. A grant from a queue comes as news, and with a whole set only
// from another replica.
//
// # Guarantees
//
// Each names the test that shows it, here or in package keeper.
//
//   - A heartbeat waits for no write. Only when none has succeeded for the ttl plus the grace does
//     the node stop renewing (the stories "slow-disk-*" of e2e/sim,
//     TestI5_AStalledDiskLosesOwnershipByItself).
//   - A late renewal counts, from the time when its heartbeat was sent
//     (TestFC57_ALateRenewalCountsFromItsOwnHeartbeat).
//   - A set version is reported as applied only after the gates of the removed leases are
//     closed and their connections are cut (DESIGN 3, Session 7b;
//     TestFC91_ANewerSetExtendsNothingAndIsReportedOnlyAfterTheCut).
//   - A grant that is live opens without a claim, unless a set has overtaken it
//     (TestALiveGrantNeedsNoClaim, TestFC92_ALiveGrantThatASetHasOvertakenIsClaimed). A pushed one
//     must be the next version (TestAPushedGrantIsAppliedOnlyIfItIsNext).
//   - Hints and old responses change no lease (TestFC92_OldNewsInstallsNothing), and a set
//     from before a grant does not end it
//     (TestASetFromBeforeTheGrantDoesNotEndIt).
//   - A release carries a quiescence receipt. The node first publishes Releasing or Lost,
//     then waits until nothing is in flight, then until every effect is settled or recorded
//     as unknown (TestFC103_TheReceiptLeavesWhenNothingIsInFlight,
//     TestAReleaseSaysWhatIsUnknown). A request that hangs delays the release by
//     settle_timeout at most (TestAHangingCallKeepsAReleaseForTheSettleTimeout).
//   - A reset hook of the scope runs before the release, under the same epoch
//     (TestFC82_TheHookRunsBeforeTheReleaseUnderTheSameEpoch), and only while the lease is
//     confirmed (TestI5_AHookEndsWithItsLease,
//     TestARestartRunsTheHookAgainOnceTheLeaseIsConfirmed). A scope that is handed on is
//     not reset (TestADeviceIsHandedOnAsItIs).
//   - A hold that has ended stays ended, in whatever order responses arrive
//     (TestFC13_AReleaseAgainstDelayedRenewals).
//   - The node remembers a hold until the authority has its release, or until the session
//     has ended (TestAReleaseIsOwedUntilTheAuthorityHasIt,
//     TestARefusedSessionLosesEverythingAndRegistersAnew).
//   - For a lease that ended without a receipt, the node reports which effects it left
//     behind. It does so only if its journal covers the whole lease and no effect is running
//     (TestI6_AReturningNodeAccountsForWhatItKnows,
//     TestI6_AnotherJournalAccountsForNothing,
//     TestI6_NothingIsAccountedForWhileACallRuns). It reports again when it has learned more
//     (TestI6_AnAccountNamesWhatIsUnknown).
//   - The node fetches outcomes that others have recorded for its unknown effects, and
//     answers their idempotency keys with them (TestI7_ANodeLearnsWhatSomebodyElseSaw).
//   - Without responses from the authority, a hold becomes uncertain and then lost, within the
//     budget. An uncertain hold cuts nothing
//     (TestI5_FC20_ABlackHoleIsBlockedAndCutWithinTheBudget,
//     TestFC26_UncertainKillsNothingAndRecovers).
//   - A hold with paused work is suspended at its hard deadline. It continues only on a set
//     that lists its lease and has the same history token (the stories "grace-*" of e2e/sim).
//     It has no grace while a hold inside or around it cannot be suspended
//     (TestGrace_NeedsEveryHoldInsideAndAround), and is lost with any of them
//     (TestSuspendedHold_IsLostWithTheHoldAroundIt).
//   - A client that has promised keep-alives and falls silent loses its holds, except those under which it
//     can act outside the gate (the stories "silent-client-*" of e2e/sim).
//   - After an alarm of the witness, nothing passes a gate until a later confirmation has come, and a false alarm
//     ends no hold (the stories "paused-machine-*" and "false-alarms-end-no-job" of e2e/sim).
//   - After a restart, holds are uncertain until the authority confirms them
//     (TestARestartIsUncertainUntilTheSetConfirms).
//   - A restart does not give away the scope of a run that is paused, while processes that it
//     has started still work
//     (TestFC104_NothingIsGivenAwayBeforeTheSupervisorsOfAKilledRunHaveEnded).
//   - A supervised command that outlives its hard deadline is killed before its lease can expire
//     (TestI5_ACommandIsKilledBetweenItsDeadlineAndTheExpiryOfItsLease).
//   - No receipt, account or reset follows a command, an effect or a reset hook until a search has found
//     none of its processes, also after a restart (the tests "TestI5_Survivors_*").
//   - A sidecar that stops without holds closes its session. With holds, it leaves the
//     session to the next process (TestAStopWithoutHoldsClosesTheSession,
//     TestAStopWithHoldsLeavesTheSessionToItsSuccessor).
//   - A revoked node loses all holds at once, and reports the reason
//     (TestARevokedNodeStopsAtOnceAndSaysWhy).
//   - Its waiting requests fail with the cause node-revoked. A node that has only lost its session keeps them
//     (the story "revocation-fails-a-waiting-job" of e2e/sim).
//   - A caller without a connection to the authority gets the reason for that
//     (TestWhyThereIsNoConnectionIsToldToTheCaller).
//
// # Waiting
//
// The node requests a busy scope once. The request waits in the authority's queue, and
// the grant arrives as news or with the set of the session (TestAWaiterIsServedByTheSet).
//
//   - Several scopes are one request. None is owned before all are granted, and none is held
//     while the request waits
//     (TestI8_NothingOfASetIsOwnedBeforeAllOfItIs,
//     TestI8_ASetOfWhichOneGrantWasOverIsAskedForAgainAsAWhole).
//   - A grant that ends before the node has heard of it ends the request, or the node retries the
//     request. That holds for each part of it (the stories "*-unheard" of e2e/sim).
//   - No lease is left behind when a caller gives up, or its time runs out, at the moment of
//     the grant (FC-36, TestTheCallersPatienceEndsTheWait). Requests of a previous process are
//     cancelled if their callers do not come back (TestWhatAFormerProcessWaitedForIsTakenBack).
//   - A caller that names its former request after a restart keeps its turn, also if the grant has come
//     meanwhile (the stories "*-keeps-a-turn*" of e2e/sim). No request is refused as a deadlock with its own
//     former one (TestRestart_RetriesADeadlockWithTheFormerRequest).
//   - The node retries a request that the authority has ended or forgotten: a grant that
//     was not claimed in time (FC-15), a wait under an expired session (FC-01), a request from
//     before data loss (TestARequestThatTheAuthorityForgotIsMadeAgain). It does not retry a
//     superseded request, which would replace the newer one
//     (TestFC37_WhoWasSupersededBeforeHisClaimDoesNotAskAgain).
//   - A request shares a lease only if it is proven to be nested in its holds
//     (TestFC33_OnlyProvenNestingSharesALease), and one at a time
//     (TestFC33_NestedRequestsTakeTurns). Each of its options is honoured or rejected
//     (TestEachOptionOfANestedRequestIsHonouredOrRejected). The lease ends with its last
//     hold (FC-33). The next step of the operation waits while the former one settles
//     (TestFC33_TheNextStepWaitsForTheOneBefore).
//   - A superseded holder sends no new request, settles and releases. The release confirms
//     to the authority that it has stopped (FC-37).
//
// Not guaranteed: the turn of a request that cannot be resumed, as in a new session or after its grant has timed
// out. It is sent again with its former position, so a scope that is free before that goes to the next request.
// An authority that has no queues gets the request again and again, with jitter around the pause that it
// suggests.
package node
