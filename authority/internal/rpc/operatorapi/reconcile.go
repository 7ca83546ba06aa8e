package operatorapi

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

// GetEvidence implements the service.
func (s *ConcurrencyService) GetEvidence(ctx context.Context, r *pb.GetEvidenceRequest) (*pb.GetEvidenceResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	left, err := s.Coordinator.Evidence(ctx, p, r.GetScope())
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	evidence := rpc.ToEvidence(left, s.Coordinator.StoreNow())
	evidence.Scope.ReopenDenied = !operator.MayReopen(p, left.Record)
	return &pb.GetEvidenceResponse{Evidence: evidence}, nil
}

// ReconcileScope implements the service. The answer comes with the evidence.
func (s *ConcurrencyService) ReconcileScope(ctx context.Context, r *pb.ReconcileScopeRequest) (*pb.ReconcileScopeResponse, error) {
	p, id, err := callerAndCommandID(ctx, r)
	if err != nil {
		return nil, err
	}
	a, replayed, err := s.Coordinator.Reconcile(ctx, p, operator.PersonClaim{
		CommandID: id, Scope: r.GetScope(), Reason: r.GetReason(), For: r.GetKeepFor().AsDuration(),
	})
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	answer := wire.ToAnswer(a, replayed, s.Coordinator.StoreNow())
	if a.Code != lease.Acquired {
		return nil, rpc.Refusal(r.GetScope(), a, answer)
	}
	left, err := s.Coordinator.Evidence(ctx, p, r.GetScope())
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	return &pb.ReconcileScopeResponse{Answer: answer, Evidence: rpc.ToEvidence(left, s.Coordinator.StoreNow())}, nil
}

// ResolveScope implements the service.
func (s *ConcurrencyService) ResolveScope(ctx context.Context, r *pb.ResolveScopeRequest) (*pb.ResolveScopeResponse, error) {
	p, id, err := callerAndCommandID(ctx, r)
	if err != nil {
		return nil, err
	}
	a, replayed, err := s.Coordinator.Resolve(ctx, p, id, r.GetScope(), coordinator.Finding{
		Resolutions: wire.FromResolutions(r.GetResolutions()), Reopen: r.GetReopen(), Seen: r.GetSeen(),
		Without: r.GetWithoutNodes(), Reason: r.GetWithoutReason(),
	})
	answer, err := s.answerOrRefusal(r.GetScope(), a, replayed, err)
	if err != nil {
		return nil, err
	}
	return &pb.ResolveScopeResponse{Answer: answer}, nil
}
