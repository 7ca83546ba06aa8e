// Package portguard keeps the local ports of a device for its holder (DESIGN 4.11). It notes at a grant who has
// them open, finds the processes that delay the release, and tells confined runs which ports to cover. It
// also lists the ports that are missing.
//
// # Guarantees
//
//   - A process is killed only if it has a port open and the lease in its environment. One that had the port
//     open before the grant delays nothing, unless it has asked for the lease (TestJudge_KillsOnlyOnProof).
//   - What was noted at the grant outlasts a restart of the sidecar
//     (e2e/suites/devices: TestPorts_UnprovenProcessIsNamedAndAwaited).
//   - A grant whose labels can name no port costs no query, no file and no search.
//
// Not guaranteed: that a process is found which opens the port only after the release.
package portguard
