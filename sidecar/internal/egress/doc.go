// Package egress contains what all effects and all connections to providers share: the life
// of an effect from its durable intent to its outcome, sockets that deliver nothing after a
// cut, and the cut at the hard deadline.
//
// # Guarantees
//
//   - Begin refuses an effect whose intent is not on disk, or that the gate refuses
//     after the fsync. If the policy of the scope requires it, Begin also refuses an
//     effect that the authority has not recorded (sidecar/internal/egress/proxy:
//     TestI4_NothingLeavesBeforeTheIntentIsDurable,
//     TestTrap30_TheCheckAfterTheFsyncCounts,
//     TestI4_NothingLeavesThatTheAuthorityDidNotConfirm).
//   - An effect has its outcome before its key is free, and its key is free before the hold
//     may go (TestI7_TheOutcomeStandsBeforeTheKeyIsFreeAndTheHoldMayGo).
//   - Keys allows one execution for each key of a caller. The proxy and declared effects
//     share the rules for retries (sidecar/internal/egress/proxy: TestI7_OneExecutionOfAKey,
//     sidecar/internal/egress/declared: TestI7_WhatSucceededUnderAKeyStands).
//   - A socket that was made with Control is reset when it is closed, so the kernel
//     drops what it has buffered (sidecar/internal/egress/proxy, sidecar/internal/egress/forward:
//     FC-102). A provider may pause for as long as the hold lasts (TestAProviderMayPauseForLongerThanALease).
//   - CutWithHold works without the keeper
//     (sidecar/internal/egress/proxy: TestI5_FC21_TheDeadlineCutsWithoutTheKeeper).
//   - CallerUID names only the owner of an open socket
//     (TestBothWaysNameOnlyTheOwnerOfAnOpenSocket).
//   - Carry distinguishes a provider that responded before it closed the connection from
//     one that did not (sidecar/internal/egress/proxy:
//     TestFC62_ATunnelThatEndsWithoutAnAnswerIsUnknown,
//     sidecar/internal/egress/forward: TestFC62_AProviderThatEndsWithoutAnAnswerIsUnknown).
//
// Not guaranteed: anything about bytes that the kernel of the provider has received.
//
// To test it:
//
//	go test ./sidecar/internal/egress/...
package egress
