package localapi

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// maxCancels bounds the times in one release.
	maxCancels = 100
	// cancelLag is how much later than its processes a caller may notice a signal that all of them get.
	cancelLag = 500 * time.Millisecond

	cancelledReason = "it was open when its job was told to end; the work behind it may go on"
)

// retractCancelledStreams makes the streams unknown that were open when the work under a hold was told to
// end. Their clients close them cleanly then, and the work on the other side may go on.
func (v *service) retractCancelledStreams(ctx context.Context, key ownership.Key, times []*timestamppb.Timestamp) error {
	if len(times) == 0 {
		return nil
	}
	if len(times) > maxCancels {
		return &inputError{"cancelled_at", fmt.Sprint(len(times)), fmt.Sprintf("must have at most %d times", maxCancels)}
	}
	terms, err := v.listTerms(ctx, key)
	if err != nil {
		return err
	}
	for _, t := range terms {
		for _, at := range times {
			v.s.cfg.Effects.RetractStreams(t.Lease, at.AsTime().Add(-cancelLag), at.AsTime(), cancelledReason)
		}
	}
	v.s.cfg.Effects.AppendOutcomes()
	return nil
}

// listTerms returns the terms of all holds that the release of a key ends.
func (v *service) listTerms(ctx context.Context, key ownership.Key) ([]ownership.Term, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	notices, err := v.s.cfg.Keeper.Watch(ctx, key)
	if err != nil {
		return nil, err
	}
	n := <-notices // the present state comes at once
	return append([]ownership.Term{n.Term}, n.More...), ctx.Err()
}
