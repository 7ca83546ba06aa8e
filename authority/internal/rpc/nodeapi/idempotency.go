package nodeapi

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/wire"
)

func (s *stream) handleIdempotency(ctx context.Context, r *pb.IdempotencyRequest) *pb.DownFrame {
	if err := s.checkOwnSession(r.GetSession(), r.GetNonce()); err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	a, err := s.runKeyAction(ctx, r)
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Idempotency{Idempotency: wire.ToKeyAnswer(a)}}
}

func (s *stream) runKeyAction(ctx context.Context, r *pb.IdempotencyRequest) (idempotency.Answer, error) {
	coord := s.service.Coordinator
	digest, err := idempotency.ParseDigest(r.GetDigest())
	if err != nil {
		return idempotency.Answer{}, &input.Error{Field: "request", Problem: err.Error()}
	}
	keyCaller := idempotency.Caller{Session: r.GetSession(), Nonce: r.GetNonce(), Name: wire.FromKey(r.GetName()), Digest: digest}
	switch a := r.GetAction().(type) {
	case *pb.IdempotencyRequest_Begin:
		return coord.BeginKey(ctx, s.caller(), idempotency.BeginRequest{
			Caller: keyCaller, Attempt: a.Begin.GetAttempt(), Running: a.Begin.GetRunning(), RetryFailed: a.Begin.GetRetryFailed(), Lineage: a.Begin.GetLineage(),
		})
	case *pb.IdempotencyRequest_Complete:
		return coord.CompleteKey(ctx, s.caller(), idempotency.CompleteRequest{
			Caller: keyCaller, Attempt: a.Complete.GetAttempt(), Rerun: a.Complete.GetRerun(),
			Outcome: idempotency.Outcome{State: idempotency.State(a.Complete.GetState()), Ref: a.Complete.GetRef(), ExitCode: int(a.Complete.GetExitCode())},
		})
	case *pb.IdempotencyRequest_Inspect:
		return coord.InspectKey(ctx, s.caller(), keyCaller)
	}
	return idempotency.Answer{}, &input.Error{Field: "action", Problem: "must be given"}
}
