//go:build linux

package release

import (
	"context"
	"os/signal"
	"syscall"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stepfence"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
)

// endFencedSteps does for the steps of the GitHub Action what a run does between its command and its release. Call
// closeNetwork after the release.
func (r *releaseRun) endFencedSteps(ctx context.Context) (closeNetwork func()) {
	folder := stepfence.FindFolder(r.app.Process, r.lineage)
	if folder == "" {
		return func() {}
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	hasFailed := r.result.Status == lease.JobFailed || len(r.cancelledAt) > 0
	r.steps, closeNetwork = folder.EndSteps(ctx, hasFailed, r.app.Err)
	if r.steps.Failure == "" {
		return closeNetwork
	}
	r.undelivered = &cli.ExitError{Code: via.ExitUnfinishedWork, Text: r.steps.Failure}
	r.succeeded = false
	if !hasFailed {
		r.result = lease.JobResult{Status: lease.JobFailed, ExitCode: via.ExitUnfinishedWork}
	}
	return closeNetwork
}

// addLeftBehind gives an unknown outcome to the connections that were open when a client of the steps was ended.
func (r *releaseRun) addLeftBehind(request *pb.LocalReleaseRequest) {
	if r.steps.LeftBehindAt.IsZero() {
		return
	}
	if len(request.CancelledAt) == 0 {
		request.EndedFor = "left-behind"
	}
	request.CancelledAt = append(request.CancelledAt, timestamppb.New(r.steps.LeftBehindAt))
}
