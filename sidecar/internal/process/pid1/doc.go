// Package pid1 runs a program as the child of a small init process.
//
// The kernel drops every signal that the first process of a PID namespace, such as a
// container, gets from inside the namespace and has no handler for (pid_namespaces(7)). That
// includes the SIGKILL with which package watchdog ends a frozen sidecar. A child of the
// first process is killed like any other process.
//
// # Guarantees
//
//   - The child gets the arguments, the environment, the open files and the signals of this
//     process. Its exit code is returned, and 128 plus the number if a signal killed it
//     (TestTheInitEndsLikeItsChild).
//   - Orphans of the namespace are reaped (TestTheInitReapsOrphans).
//
// Not guaranteed: that orphans are ended cleanly. The kernel kills them when the first process
// ends.
package pid1
