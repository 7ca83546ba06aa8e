// Package stale counts the writes that the gate rejects because their lease is lost, superseded or ended,
// and reports the totals to the authority. It also limits the log lines of other requests without a valid hold.
//
// # Guarantees
//
//   - Counting does no I/O. Reports have a call of their own, so no grant and no heartbeat waits for one.
//   - A report has totals, so it may be repeated.
//   - Memory and the rate of reports are bounded, however many writes are rejected.
//
// Not guaranteed: that a total is complete. The counts are in memory only.
package stale
