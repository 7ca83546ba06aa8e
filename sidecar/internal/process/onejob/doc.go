// Package onejob decides when the sidecar of a single job, such as one in a pod, is no longer needed.
//
// # Guarantees
//
//   - The job ends when its process has ended, however that happened and whatever it has held
//     (TestTheJobIsOverWithItsProcess).
//   - After a request to stop, the job has until a timeout to end
//     (TestAStopWaitsForTheJob, TestAStopWaitsNoLongerThanItsLimit). An outage of the authority does not
//     count (TestAwait_AnOutageDoesNotCountTowardsTheStopTimeout).
//   - A job that never names its process keeps the sidecar for a limited time, unless it is busy
//     (TestAJobThatNeverStartsIsAnError).
//
// Not guaranteed: anything about a process of another PID namespace. It counts as ended.
package onejob
