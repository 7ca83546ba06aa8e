package uplink

import (
	"context"
	"fmt"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
)

var _ stale.Authority = (*Uplink)(nil)

// ReportRejectedWrites implements stale.Authority. It does not wait for a connection. If the authority rejects
// the report, the totals count as taken, because a retry would not help.
func (u *Uplink) ReportRejectedWrites(ctx context.Context, totals []stale.Total) (retry []string, err error) {
	c, err := u.awaitConn(ctx, false)
	if err != nil {
		return nil, fmt.Errorf("report rejected writes: %w", err)
	}
	request := &pb.ReportRejectedWritesRequest{}
	for _, t := range totals {
		ref := &pb.LeaseRef{Scope: t.Scope.String(), Lease: t.Lease, Epoch: uint64(t.Epoch)}
		request.Leases = append(request.Leases, &pb.RejectedWrites{Lease: ref, Total: t.Writes, First: t.First})
	}
	response, err := c.history.ReportRejectedWrites(ctx, request)
	switch status.Code(err) {
	case codes.OK:
		u.dropsReports.Store(false)
		return response.GetRetry(), nil
	case codes.InvalidArgument:
		u.logDroppedReport(err)
		return nil, nil
	default:
		return nil, fmt.Errorf("report rejected writes: %w", err)
	}
}

// logDroppedReport logs only the first dropped report, until the authority takes one again.
func (u *Uplink) logDroppedReport(err error) {
	wasLogged := u.dropsReports.Swap(true)
	if wasLogged {
		return
	}
	u.cfg.Log.Warn("stale writes are still rejected, but are missing from the history of their scopes",
		zap.String("node", u.cfg.Node), zap.String("cause", "the authority has rejected the report as invalid"),
		zap.String("next_step", "run the same release on the authority and this sidecar"), zap.Error(err))
}
