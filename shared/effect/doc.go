// Package effect describes the outgoing calls of a lease. Its rules decide what their outcome
// is, and whether a call may be attempted again (DESIGN 3, External effect; DESIGN 6.4).
//
// # Guarantees
//
//   - An effect is stored as Started before its first byte is sent. Without an observed outcome
//     it is Unknown, and an Unknown effect is never executed again by itself
//     (TestFC62_AmbiguousIsUnknownNeverGuessed).
//   - Only proof settles an Unknown effect. The provider has what the request asked for, or it
//     shows nothing of the request at a time when it would
//     (TestFC62_OnlyProofSettlesAnUnknownEffect,
//     TestFC70_ANegativeProbeInsideTheWindowProvesNothing).
//   - When the lifetime of its key has passed, an operation is no safer to retry than one without
//     a key (TestFC69_AnOldKeyProtectsNothing).
//   - testdata/again.md is the complete table of what may be attempted again
//     (TestI7_TheTableOfRepeats).
//
// Not guaranteed: effects that happen exactly once; the right age of an effect when the wall
// clock was set back by less than that age.
package effect
