package node

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// recordJobResult keeps the first result that the caller of h reports. Only the hold that has acquired
// the lease speaks for the job: a nested one is a step of it. The result of a lost hold stays unknown,
// because its work was cut off.
func (h *hold) recordJobResult(result lease.JobResult) {
	speaksForJob := !h.shared && h.term.State != ownership.Lost
	if speaksForJob && !h.jobResult.Status.IsKnown() {
		h.jobResult = result
	}
}

// passOnJobResult leaves the result of h to a hold that keeps the lease.
func (h *hold) passOnJobResult(remaining *hold) {
	if h.jobResult.Status.IsKnown() {
		remaining.jobResult = h.jobResult
	}
}
