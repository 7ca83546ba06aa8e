package nodeapi

import (
	"cmp"
	"context"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/shared/wire"
)

// startSpan returns the function that ends the span.
func (s *stream) startSpan(ctx context.Context, f *pb.UpFrame) func(answer *pb.DownFrame) {
	name := spanNameOf(f)
	if s.service.Tracer == nil || name == "" {
		return func(*pb.DownFrame) {}
	}
	_, span := s.service.Tracer.Serve(tracing.Continue(ctx, f.GetTraceparent()), name)
	return func(answer *pb.DownFrame) {
		span.End(func() tracing.Facts {
			facts := spanFactsOf(f, answer)
			facts.Node = s.peer.Node
			return facts
		})
	}
}

// spanNameOf returns the name of a frame's span, or "" if it has none. The sidecar chooses the
// heartbeats that have one.
func spanNameOf(f *pb.UpFrame) tracing.Name {
	switch c := f.GetCommand(); {
	case c.GetAcquire() != nil:
		return tracing.Acquire
	case c.GetRelease() != nil, c.GetCleaned() != nil:
		return tracing.Release
	case f.GetHeartbeat() != nil && f.GetTraceparent() != "":
		return tracing.Renew
	case f.GetConfirm() != nil:
		return tracing.Fence
	case f.GetIdempotency().GetComplete() != nil:
		return tracing.IdempotencyRecord
	case f.GetIdempotency() != nil:
		return tracing.IdempotencyCheck
	}
	return ""
}

func spanFactsOf(f *pb.UpFrame, down *pb.DownFrame) tracing.Facts {
	if key := f.GetIdempotency(); key != nil {
		return wire.KeyFacts(key.GetName().GetOperation(), down.GetIdempotency())
	}
	c, a, beat := f.GetCommand(), down.GetAnswer(), down.GetHeartbeat()
	ref := cmp.Or(c.GetRelease().GetLease(), c.GetCleaned().GetRelease().GetLease(), f.GetConfirm().GetLease())
	facts := tracing.Facts{
		Result: cmp.Or(a.GetCode(), beat.GetCode()), Reason: cmp.Or(a.GetReason(), beat.GetReason()),
		Scope: cmp.Or(c.GetAcquire().GetScope(), ref.GetScope()), Holder: wire.FromHolder(c.GetAcquire().GetHolder()).String(),
		Lease: cmp.Or(a.GetLease().GetId(), ref.GetLease()), Epoch: cmp.Or(a.GetLease().GetEpoch(), ref.GetEpoch()),
		HeldBy: wire.FromHolder(a.GetHolder().GetHolder()).String(), Effect: f.GetConfirm().GetEffect().GetId(),
	}
	if facts.Result == "" {
		return facts.Unanswered()
	}
	return facts
}
