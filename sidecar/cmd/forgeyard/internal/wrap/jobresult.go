//go:build linux

package wrap

import (
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// WithResult reports a result for the history of the scope. Unlike client.Succeeded, it records no ordinal
// and keeps no scope.
func WithResult(result lease.JobResult) client.Ending {
	return func(r *pb.LocalReleaseRequest) {
		r.Result = string(result.Status)
		r.ExitCode = int32(result.ExitCode)
	}
}
