//go:build linux

package run

import (
	"context"
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// jobCancelledError refuses a lease to a job that was cancelled before the request. It counts as errInterrupted.
type jobCancelledError struct{ scopes string }

func (e *jobCancelledError) Error() string {
	return cijob.DescribeCancel("it gets no new lease on " + e.scopes)
}

func (e *jobCancelledError) Unwrap() error { return errInterrupted }

// shareLeasesOfJob is sendRequest for a cancelled job. It sends the request only if the job has a lease for each
// scope, because any other request could wait in the queue, or replace another job.
func (a *acquirer) shareLeasesOfJob(ctx context.Context, c *client.Client, parent string, options []client.Option) (*client.Hold, error) {
	refusal := &jobCancelledError{scopes: a.request.String()}
	neverShares := a.flags.heir || len(a.request.selectors) > 0
	hasNoJob := parent == "" && a.job == ""
	if neverShares || hasNoJob {
		return nil, refusal
	}
	holds, err := wrap.ListHolds(ctx, c, &pb.StatusRequest{Scopes: a.request.scopeNames(), HoldKey: parent})
	if err != nil {
		return nil, err
	}
	holds = a.selectShareableHolds(holds, parent)
	for _, name := range a.request.scopeNames() {
		if !slices.ContainsFunc(holds, func(h *pb.HoldEvent) bool { return h.GetScope() == name }) {
			return nil, refusal
		}
	}
	hold, err := a.sendRequest(ctx, c, parent, options)
	if err != nil {
		return nil, err
	}
	for _, part := range hold.Parts() { // a lease may have ended since the list
		if !slices.ContainsFunc(holds, func(h *pb.HoldEvent) bool { return h.GetLease() == part.Lease() }) {
			releaseUnused(ctx, hold)
			return nil, refusal
		}
	}
	return hold, nil
}

// selectShareableHolds returns the holds of this job whose lease the sidecar would share with the request.
func (a *acquirer) selectShareableHolds(holds []*pb.HoldEvent, parent string) (shareable []*pb.HoldEvent) {
	parentLineage := ""
	if i := slices.IndexFunc(holds, func(h *pb.HoldEvent) bool { return h.GetHoldKey() == parent }); i >= 0 {
		parentLineage = holds[i].GetLineage()
	}
	for _, h := range holds {
		isAround := lease.PartOf(a.request.lineage, h.GetLineage()) || lease.PartOf(parentLineage, h.GetLineage())
		isWorking := wrap.IsHeld(h) && h.GetSupersededBy() == ""
		grant := ownership.Grant{Fence: ownership.Fence(h.GetFence()), Shared: h.GetShared()}
		isUsable := isWorking && grant.HasUnit()
		if isAround && isUsable && a.isOfSameJob(h, parent) {
			shareable = append(shareable, h)
		}
	}
	return shareable
}

// isOfSameJob tells the jobs of one lineage apart. The outermost run of a job has no id, but gives out its key.
func (a *acquirer) isOfSameJob(h *pb.HoldEvent, parent string) bool {
	other := ownership.Job(h.GetJob())
	if a.job == "" || other == "" {
		return parent != ""
	}
	return a.job.Includes(other) || other.Includes(a.job)
}
