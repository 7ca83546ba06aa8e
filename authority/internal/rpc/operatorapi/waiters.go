package operatorapi

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// ListWaiters implements the service.
func (s *ConcurrencyService) ListWaiters(ctx context.Context, r *pb.ListWaitersRequest) (*pb.ListWaitersResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	list, err := s.Coordinator.Waiters(ctx, p, operator.WaiterQuery{
		Scope: r.GetScope(), Tenant: r.GetTenant(), Node: r.GetNode(), State: r.GetState(), Holder: r.GetHolder(), Search: r.GetQ(),
		Ended: r.GetEnded(), Page: toPageRequest(r),
	})
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	return &pb.ListWaitersResponse{Waiters: s.toWaitingList(list.Rows), NextPageToken: list.Next, Total: int32(list.Total)}, nil
}

func (s *ConcurrencyService) toWaitingList(positions []coordinator.Place) []*pb.Waiting {
	now := s.Coordinator.StoreNow()
	var out []*pb.Waiting
	for _, p := range positions {
		out = append(out, rpc.ToWaiting(p, now))
	}
	return out
}
