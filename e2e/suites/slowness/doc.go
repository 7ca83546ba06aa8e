// Package slowness makes the parts of an installation slow, or breaks them. It judges what happens to jobs, and what
// operators are told.
//
// It holds tests only, and they need root and FUSE. Each case has its own namespaces, with the set-up of
// docs/team.md and the times of an installed sidecar. A case that fails keeps its logs.
//
//	LONG=1 go test -v -timeout 60m ./e2e/suites/slowness
//	LONG=1 go test -v ./e2e/suites/slowness -run Slowness/node-disk,stall
//	LONG=1 go test -v ./e2e/suites/slowness -run Health/table-lock
//
// FORGEYARD_BIN names a directory with other programs, such as those of a release. FORGEYARD_ALERTS names a file
// with their alert rules.
//
// # Slowness
//
// TestSlowness_LosesNoJob makes each thing that a renewal touches slow, in steps, and then stalls it for 60 s.
// Four confined jobs that never retry run meanwhile, and a fifth one starts. A cell passes if:
//
//   - the slowness has met a lookup, a sync, a response or a read
//   - each job makes steps while the part is slow, and goes on after a stall
//   - each job succeeds, and each of its steps has arrived once
//   - no scope is blocked, and the next job gets each scope
//   - `forgeyard nodes --health` names no other cause than that of the row
//
// The short form has the slowest step of each row, and takes three minutes. LONG=1 runs all 36 cells.
//
// # Health
//
// TestHealth_NamesTheBrokenPart runs the same jobs with Postgres, two replicas, two runners and Prometheus. Each row
// is an incident. The columns are the job's log, the doctor, `nodes --health`, "Needs you" and the alerts.
// A row passes if:
//
//   - the doctor or the node's health names the broken part within 30 s, at each replica. A row that harms no job
//     needs no finding. If no replica responds, the alert must at least become pending
//   - no view blames another part, during the incident or after it. A blocked scope blames no part
//   - a critical alert fires within two minutes, if the store or all replicas fail for that long
//   - a job that waits for the store prints the cause once
//   - a crash, a stall or a power cut stays in the node's health under its own name
//   - each finding clears within two minutes of the repair. That of an unclean restart or a clone has five more.
//     Records of past events may stay, and so may the warnings that count disk errors and expiry pauses
//
// The short form has only some rows, and waits neither for a page nor for those five minutes. LONG=1 runs all rows in full.
//
// # Only with LONG=1
//
// TestRoutine_FiresNoCriticalAlert runs ten minutes of ordinary jobs, cancels and refusals. Meanwhile each replica,
// each sidecar and Postgres restart cleanly, and the database fails over in 30 s.
//
// TestIdle_WritesWithinItsLimits measures what an authority, its database and a sidecar write without a job.
package slowness
