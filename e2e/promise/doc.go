// Package promise ends a test program when a promise to users was broken.
//
// CI runs a failed test on real processes again, because a busy machine can
// make one fail. A second owner or a repeated epoch must never get such a second
// chance: the next run would hide it. A test that panics gets none.
//
// Not guaranteed: a clean end of other tests of the program. Their processes end with it.
package promise
