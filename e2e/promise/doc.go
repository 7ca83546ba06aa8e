// Package promise ends a test program when a promise to users was broken.
//
// A second owner or a repeated epoch is the worst result that a test can have. It panics, so that
// it is the last thing printed, and nobody takes it for an ordinary failure.
//
// Not guaranteed: a clean end of other tests of the program. Their processes end with it.
package promise
