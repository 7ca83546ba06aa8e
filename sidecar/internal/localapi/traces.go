package localapi

import (
	"context"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// acquireSpans holds the spans of one request for a hold, until it is granted or has ended. A nil
// acquisition does nothing.
type acquireSpans struct {
	tracer        *tracing.Tracer
	ctx           context.Context
	acquire, wait tracing.Span
	waits, ended  bool
	last          ownership.Term
	heldBy        string
}

// startTracedRequest hands a request to the keeper, in a span if tracing is on. The caller passes
// each notice to the returned spans, and ends them.
func (v *service) startTracedRequest(ctx context.Context, r node.Request) (ownership.Key, <-chan node.Notice, *acquireSpans, error) {
	if err := v.s.checkServing(); err != nil {
		return ownership.Key{}, nil, nil, err
	}
	var a *acquireSpans
	if t := v.s.cfg.Tracer; t != nil {
		a = &acquireSpans{tracer: t, last: ownership.Term{Scope: r.Scope, Holder: r.Holder}}
		a.ctx, a.acquire = t.Serve(ctx, tracing.Acquire)
		r.Trace = tracing.Parent(a.ctx)
	}
	key, notices, err := v.s.cfg.Keeper.Start(ctx, r)
	if err != nil {
		a.end()
	}
	return key, notices, a, err
}

// observeNotice starts or ends spans according to the latest notice.
func (a *acquireSpans) observeNotice(n node.Notice) {
	if a == nil || a.ended {
		return
	}
	a.last = n.Term
	if n.Successor != nil {
		a.heldBy = n.Successor.Holder.String()
	}
	if n.State == ownership.Waiting && !a.waits {
		a.waits = true
		_, a.wait = a.tracer.Begin(a.ctx, tracing.Wait)
	}
	if n.State == ownership.Owned || n.Final {
		a.end()
	}
}

// end ends the spans, unless they have ended.
func (a *acquireSpans) end() {
	if a == nil || a.ended {
		return
	}
	a.ended = true
	facts := func() tracing.Facts {
		f := termSpanFacts(a.last)
		f.HeldBy = a.heldBy
		if a.last.State == ownership.Waiting || a.last.State == ownership.Acquiring {
			f.Result = "cancelled"
		}
		return f
	}
	a.wait.End(facts)
	a.acquire.End(facts)
}

func termSpanFacts(t ownership.Term) tracing.Facts {
	f := tracing.Facts{
		Result: string(t.State),
		Reason: string(t.Reason),
		Failed: t.State == ownership.Lost || t.Reason == ownership.AuthorityUnreachable,
		Scope:  t.Scope.String(),
		Holder: t.Holder.String(),
		Lease:  t.Lease,
		Epoch:  uint64(t.Epoch),
	}
	if t.State == "" {
		return f.Unanswered()
	}
	return f
}

// releaseTraced releases a hold, in the trace of the caller or else in that of the hold.
func (v *service) releaseTraced(ctx context.Context, t ownership.Term, e node.Ending) (node.Notice, error) {
	var span tracing.Span
	if v.s.cfg.Tracer != nil {
		ctx, span = v.s.cfg.Tracer.Serve(tracing.Continue(ctx, t.Trace), tracing.Release)
		e.Trace = tracing.Parent(ctx)
	}
	n, err := v.s.cfg.Keeper.Release(ctx, t.Key, e)
	span.End(func() tracing.Facts {
		if err != nil {
			return termSpanFacts(t).Unanswered()
		}
		return termSpanFacts(n.Term)
	})
	return n, err
}

// traceKeyCall runs a call about an idempotency key within a span.
func (v *service) traceKeyCall(ctx context.Context, name tracing.Name, r keyRequest, request func(context.Context) (idempotency.Answer, error)) (idempotency.Answer, error) {
	ctx, span := v.s.cfg.Tracer.Serve(ctx, name)
	a, err := request(ctx)
	span.End(func() tracing.Facts {
		if err != nil {
			return wire.KeyFacts(r.GetName().GetOperation(), nil)
		}
		return wire.KeyFacts(r.GetName().GetOperation(), wire.ToKeyAnswer(a))
	})
	return a, err
}
