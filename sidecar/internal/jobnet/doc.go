// Package jobnet is the client's side of how a job in another network namespace reaches its sidecar, as in
// a container that has the sidecar's socket mounted.
//
// Base URLs and addresses are on loopback, and such a job has a loopback of its own. A socket stays in the
// namespace in which it was made. So the job makes one and passes it to the sidecar, which listens on it.
// No process relays, and the listener outlives the caller. Package joblisten is the sidecar's side.
//
// The client sends "POST /listen" with "Upgrade: forgeyard-listen" to the local socket. After the status
// 101 it sends a Request in JSON with two descriptors: an unbound TCP socket, and one for sock_diag(7).
// The sidecar responds with "ok" or with the reason, and closes the connection.
//
// The run of a confined job sends "POST /connect" in the same way. A Stream then carries the messages of connect.go,
// and the job's socket. For a unix:// provider it also carries the socket to that. Package forward is the sidecar's
// side. A stream serves one connection at a time. After a TCP connection that was forwarded, it can serve the next.
//
// A run with the default fence sends "POST /datagrams" for the UDP of its job (datagrams.go).
//
// Each run sends "POST /release-file" once, and gets the descriptor of a file of package storedrelease.
// A run with --confine also sends "POST /confinement", with a ConfinementReport. It sends "POST /bypass" before
// its job can act without the sidecar.
//
// # Guarantees
//
//   - A job in a container reaches the base URLs and addresses of its holds
//     (e2e/suites/runners: TestAJobInAContainerReachesItsProviders), or its log says why not
//     (e2e/suites/runners: TestAJobInAContainerLearnsWhatItCannotReach).
//   - Each connection on a stream gets all checks (forward: TestServeJob_ChecksEachConnectionOfAStream). An idle stream
//     delays no stop (forward: TestServeJob_EndsAnIdleStream).
//   - IsUnused tells an address without a listener from one that has one (TestIsUnusedSeesAListener).
//
// # Not guaranteed
//
// That a listener outlives the sidecar. The client has to ask the next one again.
//
// To test it:
//
//	go test ./sidecar/internal/jobnet ./sidecar/internal/egress/... ./sidecar/internal/confine
package jobnet
