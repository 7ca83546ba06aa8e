// Package undelivered remembers for each hold that bytes of its job have not reached a provider, so that its release
// fails. That has to outlast a restart of the sidecar, which is one of the ways to lose such bytes.
//
// Each entry is an empty file, whose name has all of it. So a crash leaves none half written. No file is synced,
// because the job does not outlast its machine.
//
// # Guarantees
//
//   - The next process finds each failure, and each mark that was not removed (TestStore_OutlastsItsProcess).
//   - No file outlasts its hold and the next start of the sidecar (TestStore_RemovesTheFilesOfEndedHolds).
//
// # Not guaranteed
//
// That the next process finds what could not be written, as on a full disk. This process still knows it.
package undelivered
