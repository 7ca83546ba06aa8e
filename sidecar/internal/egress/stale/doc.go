// Package stale counts the writes that the gate rejects because their lease is lost, superseded or ended,
// and reports the totals to the authority. It also limits the log lines of other requests without a valid hold.
//
// # Guarantees
//
//   - Counting does no I/O. Reports have a call of their own, so no grant and no heartbeat waits for one.
//   - A report has totals, so it may be repeated.
//   - Memory and the rate of reports are bounded, however many writes are rejected.
//
// Not guaranteed: that a total is complete.
//
//   - The counts are in memory only. If a lost hold outlasts a restart, it counts from 0 again, and the
//     authority keeps the higher total.
//   - The port of a lease for raw connections closes with the lease, so only the kernel sees later ones.
//   - After `forgeyard acquire`, `forgeyard effect` finds by itself that the lease has ended, and sends nothing.
//   - A write that was admitted before the end may be listed as an effect instead.
//   - A write with the key of an ended nested run is not counted while the outer job has the lease.
//   - A use of a delegation has no lease at the authority, so its stale writes are only in the log.
package stale
