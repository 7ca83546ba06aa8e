// Package watchdog kills a paused sidecar before its requests outlive their leases. Data
// that a process has written is in the kernel, which continues to send it while the process
// is paused. If the provider reads slowly, that can last until long after the hard deadline.
// A kernel timer then kills the process. Its sockets are closed and reset (egress.ResetOnClose).
//
// # Guarantees
//
//   - If a watched deadline passes, this process is killed a grace period later, also when it
//     is stopped (SIGSTOP), frozen by its cgroup (version 2) or stuck
//     (TestI5_AProcessThatStandsStillIsKilledByTheKernel).
//   - A deadline that is renewed or removed in time kills nothing
//     (TestARenewedDeadlineKillsNobody).
//   - SelfTest finds out whether the timer works for this process, and says what to do if not
//     (TestTheSwitchIsTriedOnAChild, TestProcess1OfAContainerIsNotKilled).
//
// # Not guaranteed
//
// A kill of process 1 of a container (see package pid1), or of a process that a
// freezer of cgroup version 1 has stopped.
//
// Anything about a machine that is paused as a whole: its kernel continues to send when it
// resumes. A guard at the provider refuses these requests.
package watchdog
