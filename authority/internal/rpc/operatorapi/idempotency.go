package operatorapi

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/wire"
)

// ListIdempotency implements the service.
func (s *ConcurrencyService) ListIdempotency(ctx context.Context, r *pb.ListIdempotencyRequest) (*pb.ListIdempotencyResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	list, err := s.Coordinator.Keys(ctx, p, operator.KeyQuery{
		State: idempotency.State(r.GetState()), Operation: r.GetOperation(), Tenant: r.GetTenant(), Page: toPageRequest(r),
	})
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	out := &pb.ListIdempotencyResponse{NextPageToken: list.Next, Total: int32(list.Total)}
	for _, rec := range list.Rows {
		out.Records = append(out.Records, wire.ToKeyRecord(&rec))
	}
	return out, nil
}

// ResolveIdempotency implements the service.
func (s *ConcurrencyService) ResolveIdempotency(ctx context.Context, r *pb.ResolveIdempotencyRequest) (*pb.ResolveIdempotencyResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	a, err := s.Coordinator.ResolveKey(ctx, p, operator.KeyFinding{
		Attempt: r.GetAttempt(), Seen: r.GetSeen(), Rerun: r.GetRerun(),
		Outcome: idempotency.Outcome{State: idempotency.State(r.GetState()), Ref: r.GetRef()},
	})
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	if a.Code == idempotency.Resolved {
		return &pb.ResolveIdempotencyResponse{Record: wire.ToKeyRecord(a.Record)}, nil
	}
	code := codes.FailedPrecondition
	if a.Code == idempotency.Rejected {
		code = codes.InvalidArgument
	}
	return nil, status.Error(code, fmt.Sprintf("attempt %s: %s: %s", r.GetAttempt(), a.Code, a.Detail))
}
