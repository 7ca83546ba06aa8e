package judge

import "github.com/forgeyard/concurrency/shared/lease"

// CheckSelfDeadlock judges a job that has ended as a self-deadlock with holder. A job asks only while it holds
// nothing, so a lease in its own name is a grant to its former request.
func (j *Judge) CheckSelfDeadlock(job string, holder *lease.Summary) {
	if holder != nil && holder.Holder.ID == job {
		j.Break("deadlock", "%s is refused as a deadlock with its own former request for %s", job, holder.Scope)
	}
}
