package client

import (
	"context"
	"errors"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// acquireSpanFacts says how Acquire has ended.
func acquireSpanFacts(s scope.Scope, h *Hold, err error) tracing.Facts {
	f := tracing.Facts{Scope: s.String()}
	var busy *BusyError
	var refused *RefusedError
	switch {
	case err == nil:
		f = h.spanFacts()
		f.Result = "owned"
	case errors.As(err, &refused): // first, because it can also match a *BusyError without a holder
		f.Result, f.Reason = "refused", refused.Reason
	case errors.As(err, &busy):
		f.Result, f.HeldBy = "busy", busy.Holder.Holder.String()
	case errors.Is(err, context.Canceled):
		f.Result = "cancelled"
	default:
		f = f.Unanswered()
	}
	return f
}

func (h *Hold) spanFacts() tracing.Facts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return tracing.Facts{Scope: h.scope.String(), Holder: wire.FromHolder(h.last.GetOwner()).String(), Lease: h.last.GetLease(), Epoch: h.last.GetEpoch()}
}

// releaseSpanFacts says how Release has ended.
func (h *Hold) releaseSpanFacts(err error) tracing.Facts {
	f := h.spanFacts()
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		f.Result, f.Reason = "refused", refused.Reason
		return f
	}
	f.Result = "released"
	if err != nil {
		return f.Unanswered()
	}
	return f
}

// keyAnswer is a response to a request about an idempotency key.
type keyAnswer interface{ GetAnswer() *pb.IdempotencyAnswer }

// traceKeyCall makes a call of the local API within a span.
func traceKeyCall[M keyAnswer](ctx context.Context, name tracing.Name, key idempotency.Name, call func(context.Context) (M, error)) (M, error) {
	ctx, span := tracing.Of(ctx).Call(ctx, name)
	m, err := call(ctx)
	span.End(func() tracing.Facts { return wire.KeyFacts(key.Operation, m.GetAnswer()) })
	return m, err
}
