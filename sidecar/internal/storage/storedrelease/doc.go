// Package storedrelease has the files in which runs keep a release that no sidecar has taken.
//
// The sidecar makes an empty file in its data directory for each run, and passes it the descriptor. So the run
// needs no path and no rights there, and can be in a container. The next sidecar reads the file, also after a
// reboot.
//
// # Guarantees
//
//   - Read returns the whole release or none. It rejects a file that is damaged, belongs to another user or is for
//     another hold (TestRead_RejectsWhatTheRunOfThisHoldHasNotWritten).
//   - No file outlasts its hold and the next start of the sidecar (e2e/suites/confine: TestShutdown).
//
// # Not guaranteed
//
// That a file survives a power loss just after its creation. The command of its run then counts as killed.
package storedrelease
