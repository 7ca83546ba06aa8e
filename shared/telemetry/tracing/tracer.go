package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"
)

// Name is the name of a span.
type Name string

const (
	Acquire            Name = "concurrency.acquire"
	Wait               Name = "concurrency.wait"
	Renew              Name = "concurrency.renew"
	Release            Name = "concurrency.release"
	Fence              Name = "concurrency.fence"
	IdempotencyCheck   Name = "concurrency.idempotency.check"
	IdempotencyRecord  Name = "concurrency.idempotency.record"
	ReservationAcquire Name = "concurrency.reservation.acquire"
)

// instrumentation is the name of the instrumentation scope.
const instrumentation = "github.com/forgeyard/concurrency"

// Tracer starts spans. A nil Tracer starts none.
type Tracer struct{ tracer trace.Tracer }

// New returns a Tracer of a provider.
func New(p trace.TracerProvider) *Tracer { return &Tracer{p.Tracer(instrumentation)} }

// Of returns the Tracer for a library: that of the caller's span, or else the global one, which
// records nothing unless the program has set it.
func Of(ctx context.Context) *Tracer {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		return New(span.TracerProvider())
	}
	return New(otel.GetTracerProvider())
}

// Serve starts the span of a request from another process.
func (t *Tracer) Serve(ctx context.Context, name Name) (context.Context, Span) {
	return t.startSpan(ctx, name, trace.SpanKindServer, time.Time{})
}

// Call starts the span of a request to another process.
func (t *Tracer) Call(ctx context.Context, name Name) (context.Context, Span) {
	return t.startSpan(ctx, name, trace.SpanKindClient, time.Time{})
}

// Called is Call for a request that began at an earlier time.
func (t *Tracer) Called(ctx context.Context, name Name, at time.Time) Span {
	_, span := t.startSpan(ctx, name, trace.SpanKindClient, at)
	return span
}

// Begin starts the span of work within this process.
func (t *Tracer) Begin(ctx context.Context, name Name) (context.Context, Span) {
	return t.startSpan(ctx, name, trace.SpanKindInternal, time.Time{})
}

// startSpan takes the zero time for now.
func (t *Tracer) startSpan(ctx context.Context, name Name, kind trace.SpanKind, at time.Time) (context.Context, Span) {
	if t == nil {
		return ctx, Span{}
	}
	ctx, span := t.tracer.Start(ctx, string(name), trace.WithSpanKind(kind), trace.WithTimestamp(at))
	return ctx, Span{span}
}
