// Package journal records every outgoing request durably before its first byte is sent
// (I4).
//
// The journal is a store (bbolt) with a log in front of it (package wal). One goroutine commits to
// the log. Records that arrive during a sync go with the next one, which starts without a delay.
// Every 200 ms, or after 1 MiB, another goroutine moves the records to the store in one
// transaction. Until then readers find them in memory.
//
// AppendOutcomes puts outcomes into the log before their callers see them. They are synced with the
// next intent, or after 200 ms. A power loss before that leaves the effect Unknown, because its
// intent has no outcome. Its key stays taken.
//
// The raw connections of a lease to one address share a sync (package sharedintent). Meanwhile a file in
// Config.MemoryDir says how far the log has got. That is the proof for the next process that the log is whole.
//
// # Guarantees
//
//   - Begin returns after its intent is on disk (TestI4_AnIntentSurvivesAPowerLoss,
//     TestI11_AKillAtAnyCommitLosesNothingThatWasDurable). For a raw connection that may be a shared intent, which
//     becomes unknown if the disk loses any of its connections (TestI4_ASharedIntentSurvivesAPowerLoss,
//     TestI4_ASharedIntentCountsWithoutAProof). After a kill alone, exactly the open connections are unknown
//     (TestBegin_ConnectionsShareASync, TestOpen_AddsNoConnectionAfterAKillInTheFirstSync).
//   - An outcome survives the end of the process when AppendOutcomes has returned, which does not
//     wait for a commit that runs (TestI11_AnAppendedOutcomeSurvivesAKill,
//     TestAnOutcomeIsAppendedDuringACommit).
//   - While the disk is full no effect begins. Outcomes are kept in memory and written when there
//     is space again, and then effects begin again (TestAFullDiskIsWaitedFor,
//     TestAJournalStartsOnAFullDiskWithALog).
//   - After any other failed write to the log or the store no effect begins, and Failed is closed
//     (TestALogThatCannotBeWrittenEndsAdmission, TestAMoveThatFailsEndsAdmission).
//   - Close and Open put the log into the store, which then stands alone
//     (TestAStopLeavesNothingInTheLog). From the next record on, a version without a log refuses
//     the store (e2e/suites/versions: TestTheOldSidecarRefusesAJournalThatWasLeftWithALog).
//   - Open keeps the store and the readable part of a damaged log. It renames the log, and takes
//     a new ID (TestI6_ADamagedLogHidesNoIntent).
//   - Open marks every effect that was Started as Unknown, with the reason "restarted".
//   - An Unknown effect can be begun again under its id. It stays Unknown unless that
//     attempt succeeds (TestI7_ARepeatLeavesTheEffectUnknownUnlessItSucceeds).
//   - A stream that was open at a cancel becomes Unknown. If it has succeeded, a new effect takes its
//     place (TestRetractStreams_OutlastsPruningAndARestart). It is reported so only with its final cause
//     (TestRetractStreams_ReportsAnOpenStreamOnlyWithItsFinalCause).
//   - An HTTP write on a raw connection counts as cut only if its client was still there when its job was
//     ended (TestMarkWritesCut_SparesWhatTheJobHasGivenUp).
//   - An unknown effect keeps the steps that may have caused it, also after a restart
//     (TestFindUnknownAttempt_OutlastsARestart).
//   - The record of an effect has its whole path only until the outcome is known
//     (TestJournal_KeepsAPathUntilItsOutcomeIsKnown).
//   - Changes returns every state that the authority may need, until it is acknowledged
//     (TestI6_ChangesComeAgainUntilTheyAreAcknowledged). It omits effects that began and
//     settled between two reports. AppendRecent lists the last of those for a release
//     (TestAppendRecent_ListsTheLastOutcomesOnce).
//   - ID distinguishes this file from every other one, also from a restored copy
//     (TestI6_AnotherFileIsAnotherJournal).
//   - Settled effects are kept up to a number and an age
//     (TestSettledEffectsAreKeptUpToANumberAndAnAge), in the store only. Memory grows with
//     the open, unknown and unreported effects, and the store with all that are kept
//     (TestTheFileGrowsWithWhatIsKeptOnly). Open and unknown effects are always kept.
//   - MayHaveWritten is true for a lease from the intent of its first write on, also after a restart and after
//     that effect is pruned (TestMayHaveWritten_OutlastsAKillAndAStop, TestMayHaveWritten_OutlastsTheEffect).
//   - Summarize replaces unknown effects by one that keeps their lease unclean
//     (TestSummarize_BoundsUnknownEffectsAndKeepsTheLeaseUnclean).
//   - Open compacts a file that is mostly free space. It stays the same journal
//     (TestAFileThatIsMostlyFreeIsCompacted).
//   - Open reads every page, and renames a damaged store
//     (TestFC56_AnyPageMayBeDamaged). Damage that is found later stops new effects, but
//     not the process (TestFC56_DamageThatIsMetLaterEndsAdmission).
//
// Not guaranteed: the outcome of a request whose response was not read, and the detection of a
// copy that was restored under the same inode. Open takes longer the more effects are kept
// (docs/internals/benchmarks.md has figures). The file shrinks only at Open.
package journal
