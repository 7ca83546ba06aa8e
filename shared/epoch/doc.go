// Package epoch defines the fencing token: one integer that every change of ownership raises.
//
// The high 23 bits are the generation of the authority, the low 40 bits a counter of the scope
// (DESIGN 3, Epoch 1-3). Services compare a single integer, and one written row raises the
// generation of all scopes.
//
// # Guarantees
//
//   - Next is above the present epoch of the scope and above every epoch of a lower generation
//     (TestI2_NextIsAboveTheScopeAndEveryLowerGeneration).
//   - Nothing wraps. A value that does not fit is refused with ErrExhausted
//     (TestNextNeverCarriesIntoTheGeneration).
//   - Raise returns more than the stored generation, the witnessed one and the clock
//     (TestRaiseIsAboveStoreWitnessAndClock).
//   - A Receipt proves that an authority with the key has granted exactly this epoch
//     (TestFC108_OnlyTheReceiptOfExactlyThisGrantVerifies).
//
// Not guaranteed: order between two slots or two scopes; different generations after two
// restores of one dump within five minutes without a witness between them.
package epoch
