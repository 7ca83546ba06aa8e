// Package doctor checks the health of an authority. A run gathers facts, passes them to the checks,
// which are pure functions, and keeps the result. deploy/runbook has a section for each check.
//
//   - doctor.go runs the checks on a timer and on request, and serves the routes of the ops port.
//   - gather.go does all I/O, and keeps what must outlive a run.
//   - transactions.go follows how the store serves the requests of each replica.
//   - facts.go is the input of the checks, and checks.go lists them. They are in the files check_*.go.
//   - report.go makes the Report of one user, and metrics.go the gauges. unwellnodes.go and
//     nodemetrics.go have those that name a node.
//
// # Guarantees
//
//   - Each planted fault is found by its check and by no other (TestEachPlantedFaultIsFoundExactly).
//   - A healthy authority has no finding, also under load and after a restart
//     (TestAHealthyAuthorityIsQuiet).
//   - A check that cannot run is Unknown, and so is every check of an outdated run. A report exists
//     also when the store does not respond (TestTheDoctorAnswersWhenTheStoreDoesNot).
//   - A user sees the findings and numbers of what they may read, and /checks on the ops port shows no name
//     (TestAPersonSeesOnlyWhatTheyRead).
//   - Latest, the ops port and the gauges start no work. Calls of Fresh share one run
//     (TestCallersShareOneRun).
//
// # Not guaranteed
//
// That every scope and node is examined in each run. The epochs of idle scopes and the holds of
// nodes are read a page at a time. No decision about a lease depends on this package.
package doctor
