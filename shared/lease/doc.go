// Package lease decides who owns a scope. It holds the records of ownership and the rules that
// change them:
//
//   - for leases: acquire, claim, renew, release, expire, force-release and drain,
//   - after an unclean end: account, reconcile, resolve and cleaned,
//   - for sessions: register, resume, beat, revoke and close,
//   - for a store after a data loss: forget, record a witness, and quarantine.
//
// Every rule is a function over values. It gets Facts (the clock of the store, read last, the
// generation, read after the locks, and the expiry pause), the Case of one scope as it was
// loaded under its locks, and a request. It returns a Change and an Answer. No rule reads a
// clock, makes an identifier, logs or blocks.
//
// # Guarantees, and the tests that prove them
//
//   - I1: a Change never leaves two open leases of an exclusive scope, except shared ones and the keep
//     of their pipeline. Validate checks each Change before it is written
//     (TestI2_ValidateRefusesTwoHoldersAndFallingEpochs;
//     e2e/model: TestI1_ExhaustiveSearchFindsNoTwoOwners).
//   - I2: every grant, force release and reopening raises the epoch of its scope
//     (TestFC04_EveryChangeOfOwnershipRaisesTheEpoch; e2e/model:
//     TestI1_I2_I6_RandomWalksOverEveryTransition).
//   - I3: a request about a lease names its epoch too. It changes nothing when the epoch does
//     not match (TestI3_WhatNamesAnOlderTermChangesNothing,
//     TestFC10_ReleaseOfAnOldLeaseLeavesTheNewOne).
//   - I6: an end without a receipt of the holder, or with unknown effects, closes the scope
//     where the policy says so (TestI6_UncleanEndsCloseTheScopeWhereThePolicySaysSo). The
//     scope opens again when the node has settled everything, when a reconciler has answered
//     its Checklist, or when an operator opens it by force. Nothing else opens it
//     (TestI6_RandomStepsNeverGrantOverWhatNobodySettled), unless the policy has ReopenAfter
//     (TestReopenAfterTime_LeavesEveryOtherBlockToACheck).
//   - With the policy clean, a holder that did not release the scope leaves it closed until a
//     reset hook has run under a new epoch. An account of its node does not replace the reset
//     (TestFC82_AfterAnyOtherEndItIsResetUnderANewEpoch,
//     TestFC82_RandomStepsNeverGiveOutADirtyDevice).
//   - A data loss ends every lease early, and closes scopes with the policy reconcile. An
//     account of a node does not undo that
//     (TestFC98_CutOfHistoryDrainsEveryLeaseAndClosesReconcilingScopes). Records that
//     contradict each other close their scope
//     (TestI1_OneEpochForTwoNodesGoesToQuarantine,
//     TestI2_RecordsOfTwoHistoriesGoToQuarantineAboveEveryEpoch).
//   - A scope is granted again only after the former holder has sent its quiescence receipt or
//     applied its set, or when its time plus the lock delay has passed
//     (TestFC90_NobodyIsGrantedBeforeTheHolderIsSilent,
//     TestFC90_LaterHeartbeatsDoNotMoveTheDrain).
//   - A heartbeat renews a session that nobody has ended, and revives nothing else
//     (TestFC02_LateRenewalCannotStealBack,
//     TestFC100_WhoActsOnAnExpiryEndsIt).
//   - Only a process that proves the former one dead can take over its session
//     (TestFC06_SecondLiveInstanceIsAConflictNotATakeover,
//     TestFC99_ResumeNeedsTheSameBootAndTheSameLockedFile).
//   - During an expiry pause nothing of a session ends or starts by time. After a data loss
//     no lease is granted before the end of the pause
//     (TestFC24_ClockStepsMakeNoSecondOwnerAndNoMassLoss,
//     TestFC101_AfterAStepTheDeadAreGivenUpWithinTheirTTL,
//     TestFC98_AfterACutNobodyIsGrantedBeforeTheLongestTTL).
//   - A force release needs the exact epoch, and can be retried safely. What its operator has
//     accepted still counts at the end of the drain
//     (TestFC84_ForceReleaseRepeatsAndConflicts).
//   - Only its pipeline gets what a keep holds, and a request that demands a keep is refused after
//     every end of it (TestNobodyElseGetsAKeptSlotAndTheNextJobAlwaysDoes,
//     TestAJobThatDemandsAKeepIsRefusedAfterEveryEndOfIt).
//   - A rule changes only the fields of a lease that the stores update, and preserves marks that it
//     does not know (TestValidate_RejectsAChangeThatNoStoreWrites,
//     TestRules_PreserveTheMarksOfALaterRelease).
//   - Data 0.3: a lease keeps its meaning, also in a store that drops the marks
//     (TestRules_WriteEachMarkForRelease03Too, TestLease_MeansWhatRelease03HasWritten).
//
// # Time
//
// Facts.Now is the clock of the store. A deadline d is pending while 0 < d-now <= the longest
// span for which it can have been set, plus the lock delay. A deadline further in the future
// was set by a clock that has been stepped back since. It counts as passed when the expiry pause of
// that step has ended. The lock delay is added because a step below a quarter of it causes no pause
// (TestFC24_StepTooSmallToBeNoticedEndsNothing). Margin and lock delay cover two clocks that slew
// apart by up to 8 % (DESIGN 4.6; TestBudgetNamesEveryBrokenRelationWithBothValues).
//
// Not guaranteed: that the work under an ended lease has stopped (I6); fairness between requests
// that find the scope busy; anything when the clock of the store is stepped away and back
// between two readings.
package lease
