package operatorapi

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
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
	return rpc.ToExplainResponse(x, s.Coordinator.StoreNow()), nil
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
