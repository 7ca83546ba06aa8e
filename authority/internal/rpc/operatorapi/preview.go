package operatorapi

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Preview implements the service.
func (s *ConcurrencyService) Preview(ctx context.Context, r *pb.PreviewRequest) (*pb.PreviewResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	found, err := s.Coordinator.Preview(ctx, p, operator.Preview{
		Scopes: r.GetScopes(), Operation: lease.Operation(r.GetOperation()), Mode: lease.Mode(r.GetMode()), Priority: int(r.GetPriority()),
	})
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	out := &pb.PreviewResponse{
		Mode: string(found.Mode), MaxWait: durationpb.New(found.Wait), Supersedable: found.Supersedable, PolicyVersion: found.Version,
		Replaceable: found.Replaceable,
	}
	for _, d := range found.Scopes {
		out.Decisions = append(out.Decisions, &pb.Decision{
			Scope: d.Scope.String(), Requirement: string(d.Requirement), Units: int32(d.Units), Of: int32(d.Of), Mode: string(d.Mode),
			Supersedable: d.Supersedable, MaxPriority: int32(d.MaxPriority), MaxWait: durationpb.New(d.MaxWait), Why: d.Why,
			PassFor: durationpb.New(d.PassFor),
		})
	}
	return out, nil
}
