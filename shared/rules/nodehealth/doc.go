// Package nodehealth says whether a node can run jobs. A sidecar sends a [Report], the
// authority merges it into the node's [Health], and [Health.Assess] gives the [Status] that users
// see. The functions are pure, and no decision about a lease reads their results.
//
// # Guarantees
//
//   - A report contains only durations, so a wrong clock on the node moves no period
//     (TestAReportIsPlacedOnTheClockOfTheStore).
//   - A repeated report adds nothing, and the periods of a former process stay
//     (TestARepeatedReportAddsNothing, TestThePeriodsOfAFormerProcessStay).
//   - A [Fault] ends by itself, and a [Restart] stays listed for a day (TestAssess_ARestartFadesByItself).
//   - A second sidecar with the identity of a node is a fault, and a quick reboot is none (TestAssess_Conflict).
//   - What is stored is bounded and printable, whatever a node sends (TestWhatANodeSendsIsBounded).
//
// # Not guaranteed
//
// That a period is known while it lasts: the node reports it when it renews again. Until then the
// age of the last renewal shows it. A sidecar that is killed while it is uncertain reports only
// its restart, and sidecars of the first release report nothing.
package nodehealth
