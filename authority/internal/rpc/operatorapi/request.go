package operatorapi

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/shared/wire"
)

// RequestService implements pb.RequestServiceServer.
type RequestService struct {
	pb.UnimplementedRequestServiceServer
	Coordinator *operator.Coordinator
}

// Explain implements the service.
func (s *RequestService) Explain(ctx context.Context, r *pb.ExplainRequest) (*pb.ExplainResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	x, err := s.Coordinator.ExplainRequest(ctx, p, r.GetId())
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	out := &pb.ExplainResponse{
		State: string(x.State), Job: toJob(x.Job), Scope: x.Scope.String(), At: wire.ToTime(x.At), Reason: string(x.Reason), Detail: x.Detail,
		Queued: int32(x.Queued), Position: int32(x.Position), WaitUntil: wire.ToTime(x.WaitUntil),
	}
	for _, sc := range x.Scopes {
		out.Scopes = append(out.Scopes, sc.String())
	}
	for range x.Hidden {
		out.Scopes = append(out.Scopes, operator.HiddenScope)
	}
	if x.Pictured {
		out.Picture = toPicture(x.Picture)
	}
	for _, l := range x.Leases {
		out.Leases = append(out.Leases, wire.ToLease(l, s.Coordinator.StoreNow()))
	}
	return out, nil
}

// Prioritize implements the service.
func (s *RequestService) Prioritize(ctx context.Context, r *pb.PrioritizeRequest) (*pb.PrioritizeResponse, error) {
	p, id, err := callerAndCommandID(ctx, r)
	if err != nil {
		return nil, err
	}
	if r.Priority == nil { // an absent one must not move the request to the end
		return nil, rpc.ToStatus(&input.Error{Field: "priority", Problem: "must be given; higher goes first"})
	}
	a, replayed, err := s.Coordinator.Prioritize(ctx, p, operator.NewPriority{CommandID: id, Request: r.GetId(), Priority: int(r.GetPriority()), Reason: r.GetReason()})
	answer, err := (&ConcurrencyService{Coordinator: s.Coordinator}).answerOrRefusal("priority not changed", a, replayed, err)
	if err != nil {
		return nil, err
	}
	return &pb.PrioritizeResponse{Answer: answer}, nil
}

func toJob(j refusal.Job) *pb.Job {
	return &pb.Job{
		Request: j.Request, Lease: j.Lease, Holder: wire.ToHolder(j.Holder), Origin: wire.ToOrigin(j.Origin),
		Node: j.Node, Priority: int32(j.Priority), Since: wire.ToTime(j.Since),
	}
}

func toPicture(p refusal.Picture) *pb.Picture {
	out := &pb.Picture{More: int32(p.More)}
	for _, b := range p.Blockers {
		m := &pb.Blocker{Relation: string(b.Relation)}
		if b.Relation != refusal.Hidden {
			m.Scope, m.Job, m.Cycle, m.WaitsFor = b.Scope.String(), toJob(b.Job), b.Cycle, toPicture(b.WaitsFor)
		}
		out.Blockers = append(out.Blockers, m)
	}
	return out
}
