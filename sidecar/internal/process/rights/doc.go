// Package rights reads what the kernel lets a process do, beside its user and groups. A run acts for processes of its
// job, with its own rights. So it first compares such a process with the job as that was at its start.
//
// The supervisor reports those first rights, from the thread that then starts the command. The run could not read
// them itself: the command may drop them at once, and the supervisor can end before the job's last process.
//
// # Guarantees
//
//   - A process does not have the rights of the start if it has another namespace, root folder, seccomp filter or
//     security label, has set no_new_privs, or has dropped a capability (TestIncludes, and
//     TestFence_GivesNoToolARightThatItsCallerLacks of the command forgeyard).
//   - Only the first report counts, so no process of the job can replace it (TestReceive_TakesTheFirstReport).
//
// # Not guaranteed
//
// That it sees Landlock, securebits, a cgroup or resource limits. /proc does not show the first two, and a change of
// the user often changes the others. Before Linux 5.9, /proc does not show a second seccomp filter either.
//
// The small supervisor imports this package, so keep its imports few.
package rights
