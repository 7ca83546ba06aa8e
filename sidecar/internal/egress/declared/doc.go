// Package declared records effects that no proxy sees, such as a git push or a
// command for a device. The caller declares each effect before it begins, and reports
// its outcome.
//
// # Guarantees
//
//   - Begin returns a started effect only when its intent is on disk and the scope is
//     held. If the policy of the scope requires it, the authority has recorded the
//     effect too (TestI4_NothingIsBegunThatIsNotDurable).
//   - An effect that succeeded under a key is not begun again. An unknown one is begun
//     again only if its retry safety allows it (TestI7_WhatSucceededUnderAKeyStands).
//   - An effect is in flight until it has ended, and a release waits for it. Its outcome
//     becomes unknown when the hold is cut, and when its process ends without a report
//     (TestFC65_ACutLeavesItUnknown, TestFC12_AProcessThatEndsWithoutAWordLeavesItUnknown).
//   - After a cut or a restart of the sidecar, the caller can still report the outcome.
//     The report is proof, and settles the effect (TestItsCallerKnowsBetterThanACut).
//
// Not guaranteed: that a caller reports the truth, or that it stops when its hold is
// lost; `forgeyard effect` does. When the proxy and this package get the same key at
// the same instant, both may begin an effect.
package declared
