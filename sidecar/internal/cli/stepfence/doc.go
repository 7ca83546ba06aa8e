// Package stepfence lets the `run:` steps of a GitHub job share one fenced network.
//
// The Action's `forgeyard acquire` leaves a background process that has the network, the Server. It has no hold of its
// own, so a `forgeyard run` in a step still gets its turn. The runner starts each step itself, and finds bash and sh on
// the job's PATH. So a Folder with links of these names goes first there. They lead to this program, which joins the
// network and becomes the real shell. The step keeps its process id, parent, files and folder. The `forgeyard release`
// of the post step ends the network.
//
// A bash that the runner starts by its path, or finds in a folder that a later step has added, bypasses the links. It
// joins through BASH_ENV, unless the job has one of its own.
//
// # Guarantees
//
// The tests are in e2e/suites/runners.
//
//   - A stale step sends nothing (TestI5_ActionStepLandsNoStaleWrite).
//   - Only a child of the runner joins, and only from the runner's network. So no shell leaves a run
//     (TestActionStep_JoinsOnlyAsTheShellOfTheRunner).
//   - A step that cannot join does not run (TestActionStep_DoesNotRunWithoutItsNetwork).
//   - A step has no death signal (TestActionStep_KeepsItsProcess).
//   - No process ends before the post step (TestActionSteps_KeepTheirServices). That fails only for one which the runner
//     would have left running (TestActionPost_FailsOnlyForWorkThatWouldHaveGoneOn).
//
// # Not guaranteed
//
// A fence for a shell that neither a link nor BASH_ENV reaches.
//
// That the post step finds a process which this user may not inspect, as below sudo. It only loses its network.
//
// That it knows what the runner would end, if the whole job has a RUNNER_TRACKING_ID of its own that is not empty.
//
// That a step ignores SIGPIPE if its runner does. Go hides that from this program.
//
// To test it:
//
//	go test ./e2e/suites/runners -run Action
package stepfence
