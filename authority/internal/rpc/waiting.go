package rpc

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/wire"
)

// waiting tells a node how a request of its session stands.
func (s *stream) waiting(ctx context.Context, q *pb.WaitingQuery) *pb.DownFrame {
	p, err := s.service.Coordinator.Waiting(ctx, s.caller(), s.session, q.GetRequest())
	if err != nil {
		return &pb.DownFrame{Body: fault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Waiting{Waiting: toPlace(p, s.service.Coordinator.StoreNow())}}
}

// ListWaiters implements the service.
func (s *People) ListWaiters(ctx context.Context, r *pb.ListWaitersRequest) (*pb.ListWaitersResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	list, err := s.Coordinator.Waiters(ctx, p, operator.WaiterQuery{
		Scope: r.GetScope(), Tenant: r.GetTenant(), Node: r.GetNode(), State: r.GetState(), Holder: r.GetHolder(), Search: r.GetQ(),
		Ended: r.GetEnded(), Page: pageOf(r),
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.ListWaitersResponse{Waiters: s.toPlaces(list.Rows), NextPageToken: list.Next, Total: int32(list.Total)}, nil
}

func (s *People) toPlaces(places []coordinator.Place) []*pb.Waiting {
	now := s.Coordinator.StoreNow()
	var out []*pb.Waiting
	for _, p := range places {
		out = append(out, toPlace(p, now))
	}
	return out
}

func toPlace(p coordinator.Place, now time.Time) *pb.Waiting {
	w := p.Waiter
	out := &pb.Waiting{
		Request: w.ID, State: string(w.State), Reason: string(w.Reason), Detail: w.Detail, Parked: w.Parked, ParkedReason: string(w.ParkedFor), Mode: string(w.Mode),
		Priority: int32(w.Priority), Since: wire.ToTime(w.EnqueuedAt), Holder: wire.ToHolder(w.Holder), Node: w.Node, Lineage: w.Lineage,
		WaitRemaining: durationpb.New(max(w.WaitUntil.Sub(now), 0)), Position: int32(p.Position),
		HeldBy: wire.ToSummary(p.HeldBy), Scopes: operator.ScopesOf(p), Origin: wire.ToOrigin(w.Origin), Site: w.Site,
	}
	if p.Usual > 0 {
		out.UsualDuration = durationpb.New(p.Usual)
	}
	for _, a := range p.Ahead {
		out.Ahead = append(out.Ahead, &pb.Ahead{
			Request: a.Waiter.ID, Holder: wire.ToHolder(a.Waiter.Holder), Scope: a.Scope.String(),
			Since: wire.ToTime(a.Waiter.EnqueuedAt), Priority: int32(a.Waiter.Priority), Why: a.Why, Origin: wire.ToOrigin(a.Waiter.Origin),
		})
	}
	return out
}
