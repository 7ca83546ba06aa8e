package rpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/wire"
)

// idempotency answers a node about a request that it has.
func (s *stream) idempotency(ctx context.Context, r *pb.IdempotencyRequest) *pb.DownFrame {
	if err := s.own(r.GetSession(), r.GetNonce()); err != nil {
		return &pb.DownFrame{Body: fault(err)}
	}
	a, err := s.onKey(ctx, r)
	if err != nil {
		return &pb.DownFrame{Body: fault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Idempotency{Idempotency: wire.ToKeyAnswer(a)}}
}

func (s *stream) onKey(ctx context.Context, r *pb.IdempotencyRequest) (idempotency.Answer, error) {
	uses := s.service.Coordinator
	digest, err := idempotency.ParseDigest(r.GetDigest())
	if err != nil {
		return idempotency.Answer{}, &input.Error{Field: "request", Problem: err.Error()}
	}
	asks := idempotency.Caller{Session: r.GetSession(), Nonce: r.GetNonce(), Name: wire.FromKey(r.GetName()), Digest: digest}
	switch a := r.GetAction().(type) {
	case *pb.IdempotencyRequest_Begin:
		return uses.BeginKey(ctx, s.caller(), idempotency.BeginRequest{Caller: asks, Attempt: a.Begin.GetAttempt(), Running: a.Begin.GetRunning(), RetryFailed: a.Begin.GetRetryFailed()})
	case *pb.IdempotencyRequest_Complete:
		return uses.CompleteKey(ctx, s.caller(), idempotency.CompleteRequest{
			Caller: asks, Attempt: a.Complete.GetAttempt(), Rerun: a.Complete.GetRerun(),
			Outcome: idempotency.Outcome{State: idempotency.State(a.Complete.GetState()), Ref: a.Complete.GetRef(), ExitCode: int(a.Complete.GetExitCode())},
		})
	case *pb.IdempotencyRequest_Inspect:
		return uses.InspectKey(ctx, s.caller(), asks)
	}
	return idempotency.Answer{}, &input.Error{Field: "action", Problem: "must be given"}
}

// ListIdempotency implements the service.
func (s *People) ListIdempotency(ctx context.Context, r *pb.ListIdempotencyRequest) (*pb.ListIdempotencyResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	list, err := s.Coordinator.Keys(ctx, p, operator.KeyQuery{
		State: idempotency.State(r.GetState()), Operation: r.GetOperation(), Tenant: r.GetTenant(), Page: pageOf(r),
	})
	if err != nil {
		return nil, toStatus(err)
	}
	out := &pb.ListIdempotencyResponse{NextPageToken: list.Next, Total: int32(list.Total)}
	for _, rec := range list.Rows {
		out.Records = append(out.Records, wire.ToKeyRecord(&rec))
	}
	return out, nil
}

// ResolveIdempotency implements the service.
func (s *People) ResolveIdempotency(ctx context.Context, r *pb.ResolveIdempotencyRequest) (*pb.ResolveIdempotencyResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	a, err := s.Coordinator.ResolveKey(ctx, p, operator.KeyFinding{
		Attempt: r.GetAttempt(), Seen: r.GetSeen(), Rerun: r.GetRerun(),
		Outcome: idempotency.Outcome{State: idempotency.State(r.GetState()), Ref: r.GetRef()},
	})
	if err != nil {
		return nil, toStatus(err)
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
