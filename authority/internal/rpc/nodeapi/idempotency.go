package nodeapi

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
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
