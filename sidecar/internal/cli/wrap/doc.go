// Package wrap starts and watches the command of `forgeyard run`, `effect` and `once`, whose
// packages are below it. They need Linux.
//
// Guarantees: a Watcher returns only when no process of the command is left. It follows its
// Timeline by the clock of this process, also when the sidecar is dead (FC-25).
//
// Not guaranteed: that processes of other users can be ended without a cgroup.
//
// To test it:
//
//	go test ./sidecar/internal/cli/wrap ./sidecar/cmd/forgeyard
package wrap
