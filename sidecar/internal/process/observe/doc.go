// Package observe is the only place that asks the kernel whether another process runs, and what it has
// started. The result is Alive, Gone or Unknown. A caller that decides on safety treats Unknown as Alive.
//
// # Guarantees
//
//   - A process is Gone only on proof: its pid is free, names a process with another start time, or names
//     a zombie without threads (TestState_NeedsProofOfTheEnd).
//   - A process that /proc hides, as with hidepid, is Unknown while its pid is in use. Its parent still
//     lists it (TestState_IsUnknownForAHiddenProcess). So is every process if /proc is of another PID
//     namespace.
//   - Everything works without pidfd_open, which came with Linux 5.3 and which some seccomp profiles deny.
//     AwaitExit then polls (TestWithoutPidfd_AProcessIsAwaitedAndKilled).
//   - ListDescendants misses no process while a sibling is reaped or a parent ends
//     (TestFollowChildLists_FindsWhatOneReadingMisses). It does not read the other processes of the machine
//     (TestListDescendants_CostsNoMoreBesideOtherProcesses).
//   - Kill signals no process that has another start time (TestFC104_Kill_SparesAReusedPid).
//
// Not guaranteed: that without a pidfd a pid is not reused between that check and the signal, and that the
// children of a hidden process are found.
//
// The small supervisor imports this package, so keep its imports few.
package observe
