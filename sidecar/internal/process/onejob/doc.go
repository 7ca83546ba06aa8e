// Package onejob decides when the sidecar of a single job, such as one in a pod, is no longer needed.
//
// # Guarantees
//
//   - The job is over when its process has ended, however that happened and whatever it has held
//     (TestTheJobIsOverWithItsProcess).
//   - After a request to stop, the job has until a time limit to end
//     (TestAStopWaitsForTheJob, TestAStopWaitsNoLongerThanItsLimit).
//   - A job that never names its process keeps the sidecar for a limited time, unless it is at work
//     (TestAJobThatNeverStartsIsAnError).
//
// Not promised: anything about a process of another PID namespace. It counts as ended.
package onejob
