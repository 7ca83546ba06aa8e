// Package sweeper ends expired leases and deletes old records at
// regular intervals. Chores is the work, and Sweeper the timer that starts it.
//
// Guarantees: the loop never stops because of an error, and each round has its own deadline.
//
// Not promised: that anything depends on it. Without a sweeper the next request for an
// expired scope ends the old lease itself (FC-08).
package sweeper
