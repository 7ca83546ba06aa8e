package localapi

import (
	"strconv"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// parseJobResult returns the result that a release reports.
func parseJobResult(r *pb.LocalReleaseRequest) (lease.JobResult, error) {
	result := lease.JobResult{Status: lease.JobStatus(r.GetResult()), ExitCode: int(r.GetExitCode())}
	switch {
	case result.Status != "" && !result.Status.IsKnown():
		return lease.JobResult{}, &inputError{"result", r.GetResult(), "must be succeeded, failed or empty"}
	case result.Status == lease.JobFailed && r.GetSucceeded():
		return lease.JobResult{}, &inputError{"result", r.GetResult(), "must not be given together with succeeded"}
	case result.Status != lease.JobFailed && result.ExitCode != 0:
		return lease.JobResult{}, &inputError{"exit_code", strconv.Itoa(result.ExitCode), "needs the result failed"}
	}
	wasCancelled := len(r.GetCancelledAt()) > 0 // such a job may have done only a part of its work
	if r.GetSucceeded() && !wasCancelled {
		result.Status = lease.JobSucceeded
	}
	return result, nil
}
