// Package hotrestart keeps listening sockets open while one process of a program replaces
// another. The kernel accepts the connections of that time, and they wait for the new process.
//
// Under systemd, its file descriptor store has the sockets (sd_notify(3), FDSTORE), and passes
// them on in the way of socket activation (sd_listen_fds(3)). Elsewhere, the former process
// leaves a small process behind that has the sockets until the next one takes them.
//
// # Guarantees
//
//   - A connection that is made between the two processes is served by the second one
//     (TestAConnectionWaitsForTheNextProcess).
//   - That process exits after its timeout (TestNobodyComes).
//
// Not guaranteed: a socket that survives kill -9 without systemd, or the end of a container.
package hotrestart
