// Package leftover judges the processes that outlive a command, before they are ended. It goes by their sessions
// and sockets.
//
// A process in the session of the caller has unfinished work in two cases:
//
//   - It is a service: it listens on TCP beyond loopback.
//   - It is a client: it has no listener, and a fenced connection. In the network of a job, one to the socket of Docker,
//     podman, Postgres or MySQL counts too.
//
// So a daemon such as ssh-agent has none, because it has made a session of its own. Nor has a tunnel, which
// listens on loopback or on a unix socket.
//
// A Deployment has more services (services.go): a daemon on a fixed TCP port, and any process that has replaced a
// server of the machine. No socket tells a first start on loopback from a tunnel or a build daemon, so the usual tools
// are spared by name. A Test has no unfinished work.
//
// # Guarantees
//
//   - A process that only carries the connection of a daemon or a tunnel is no client, like the ProxyCommand of
//     ssh (TestFindClients).
//   - A socket that the caller has too counts for nothing, because it outlasts the command
//     (TestInspect_IgnoresASocketThatTheCallerHasPassedOn).
//
// # Not guaranteed
//
// Anything for a process whose descriptors the caller may not read, or that has not opened its socket yet. A
// connection to a unix socket is seen only with pidfd_getfd(2), which came with Linux 5.6 and which some seccomp
// profiles deny.
//
// To test it:
//
//	go test ./sidecar/internal/process/leftover
//	go test ./sidecar/cmd/forgeyard -run Leftovers
package leftover
