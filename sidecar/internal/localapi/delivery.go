package localapi

import (
	"context"

	"google.golang.org/grpc/codes"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file lets a release wait for what its job has sent, and fail if the sidecar has dropped any of that.

// flushDeliveries blocks until the providers have what was sent under the holds that the release of key ends. It
// returns those holds.
func (v *service) flushDeliveries(ctx context.Context, key ownership.Key) ([]ownership.Key, error) {
	holds, err := v.listKeys(ctx, key)
	if err != nil {
		return nil, err
	}
	deliveries := v.s.cfg.Deliveries
	deliveries.Flush(holds)
	if failure := deliveries.FindFailure(holds...); failure != nil {
		deliveries.Fail(key, *failure) // a retry of the release names only this hold
	}
	return holds, nil
}

// listKeys returns key, and then the keys of the other scopes of its request.
func (v *service) listKeys(ctx context.Context, key ownership.Key) ([]ownership.Key, error) {
	terms, err := v.listTerms(ctx, key)
	keys := []ownership.Key{key}
	for _, t := range terms {
		if t.Key != key {
			keys = append(keys, t.Key)
		}
	}
	return keys, err
}

// withoutSuccess returns the ending of a job whose bytes have not all arrived.
func withoutSuccess(e node.Ending) node.Ending {
	e.Succeeded = false
	e.HandOnTo = ""
	if e.Result.Status != lease.JobFailed {
		e.Result = lease.JobResult{Status: lease.JobFailed}
	}
	return e
}

// respondToRelease fails if failure is not nil. A loss comes first, because it is the cause of what was cut.
func (v *service) respondToRelease(n node.Notice, failure *undelivered.Failure) (*pb.HoldEvent, error) {
	last := v.noticeToEvent(n)
	if failure == nil || n.Lost() {
		return last, nil
	}
	last.Reason = string(ownership.Undelivered)
	last.Detail = failure.Error()
	return nil, statusWithEvent(codes.FailedPrecondition, last.GetDetail(), last)
}

func (v *service) GetDelivery(ctx context.Context, r *pb.GetDeliveryRequest) (*pb.GetDeliveryResponse, error) {
	key, _, err := v.findCallerTerm(ctx, r.GetHoldKey())
	if err != nil {
		return nil, toStatus(err)
	}
	provider, isWaiting := v.s.cfg.Deliveries.FindAwaited(key)
	return &pb.GetDeliveryResponse{Waiting: isWaiting, Provider: provider}, nil
}

func (v *service) CutDelivery(ctx context.Context, r *pb.CutDeliveryRequest) (*pb.CutDeliveryResponse, error) {
	key, _, err := v.findCallerTerm(ctx, r.GetHoldKey())
	if err != nil {
		return nil, toStatus(err)
	}
	holds, err := v.listKeys(ctx, key)
	if err != nil {
		return nil, toStatus(err)
	}
	v.s.cfg.Deliveries.GiveUp(holds)
	return &pb.CutDeliveryResponse{}, nil
}
