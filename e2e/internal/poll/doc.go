// Package poll waits for a state of another process that gives no signal.
//
// Unlike require.Eventually, it checks the condition in the caller's goroutine, so the condition may
// fail the test, and the caller may read what the last check saw.
//
// Not guaranteed: that the wait ends on time if the condition blocks.
package poll
