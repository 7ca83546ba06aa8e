// Package lastrun finds out how the previous process of a sidecar has ended. An empty file in the data directory
// exists while a process serves. The stored session tells the rest. No decision about a lease reads the result.
//
// # Guarantees
//
//   - A first start and a start after a clean stop have no cause, and the others have the one that
//     the facts show (TestFindCause_NamesOnlyWhatIsKnown).
//   - The file is created once and never synced, so it delays no start and adds no write to an idle sidecar.
//
// # Not guaranteed
//
// The kill timer leaves no trace, so a stall is inferred from the time of the next start. A crash with open
// work counts as a stall if the next process happens to start just after that timer would have fired.
//
// A power cut within seconds of a start can lose the file.
package lastrun
