// Package slowness makes each thing that a renewal touches slow, in steps, and then stalls it for 60 s.
// Four confined jobs that never retry run meanwhile, and a fifth one starts.
//
// It holds tests only, and they need root and FUSE. Each cell of the table has its own namespaces, with the
// set-up of docs/team.md and the times of an installed sidecar. A cell passes if:
//
//   - the slowness has met a lookup, a sync, a response or a read
//   - each job makes steps while the part is slow, and goes on after a stall
//   - each job succeeds, and each of its steps has arrived once
//   - no scope is blocked, and the next job gets each scope
//   - `forgeyard nodes --health` names no other cause than that of the row
//
// The short form has the slowest step of each row, and takes three minutes. LONG=1 runs all cells:
//
//	LONG=1 go test -v -timeout 30m ./e2e/suites/slowness
//	LONG=1 go test -v ./e2e/suites/slowness -run /node-disk,stall
//
// FORGEYARD_BIN names a directory with other programs, such as those of a release. A cell that fails keeps its logs.
package slowness
