package lease

import "time"

// The marks of this file only tell users what happened. No rule reads them.

// markWaited says how long the job waited for its grant, as time.Duration prints it.
const markWaited Mark = "waited"

// Waited returns how long the job waited for its grant. It is 0 if the job did not wait, or an earlier
// release has granted the lease.
func (l Lease) Waited() time.Duration {
	waited, _ := time.ParseDuration(l.Marks[markWaited]) // 0 without the mark
	return waited
}
