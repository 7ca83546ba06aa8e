package egress

import (
	"context"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// WithTraceParent returns x for one effect whose span continues a traceparent. Without a valid one, the
// span continues the trace of the hold.
func (x Effects) WithTraceParent(parent string) Effects {
	x.parent = parent
	return x
}

// startFenceSpan starts the span of an effect, which lasts from the first check to the outcome.
func (x Effects) startFenceSpan(t ownership.Term) (context.Context, tracing.Span) {
	ctx := context.Background()
	if x.Tracer == nil {
		return ctx, tracing.Span{}
	}
	return x.Tracer.Serve(tracing.Continue(tracing.Continue(ctx, x.parent), t.Trace), tracing.Fence)
}

// endFenceSpan leaves out the operation, because it can be a path with a secret.
func endFenceSpan(span tracing.Span, e effect.Effect, result string, refused *gate.Refusal) {
	span.End(func() tracing.Facts {
		f := tracing.Facts{
			Result:   result,
			Failed:   result != string(effect.Succeeded) && result != replayed,
			Lease:    e.Lease,
			Epoch:    uint64(e.Epoch),
			Provider: e.Provider,
			Effect:   e.ID,
		}
		if !e.Scope.IsZero() {
			f.Scope = e.Scope.String()
		}
		if refused != nil {
			f.Reason = string(refused.Code)
		}
		return f
	})
}

// The results of effects that do not begin.
const (
	replayed = "replayed"
	notSent  = "refused"
)
