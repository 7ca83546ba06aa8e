package tracing

import (
	"context"
	"net/http"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// header is the name of a parent in HTTP and gRPC (https://www.w3.org/TR/trace-context/).
const header = "traceparent"

// Parent returns the span of ctx as a traceparent, or "" if it has none.
func Parent(ctx context.Context) string {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier[header]
}

// Continue returns ctx with the span of a traceparent. It returns ctx itself if ctx has a span
// already, or if parent is empty or invalid.
func Continue(ctx context.Context, parent string) context.Context {
	if parent == "" || trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{header: parent})
}

// ParentOf returns the traceparent of a request, or "".
func ParentOf(r *http.Request) string { return r.Header.Get("Traceparent") }

// Handler puts the span of the caller into the context of each request, for gRPC and JSON alike.
func (t *Tracer) Handler(next http.Handler) http.Handler {
	if t == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if parent := ParentOf(r); parent != "" {
			r = r.WithContext(Continue(r.Context(), parent))
		}
		next.ServeHTTP(w, r)
	})
}

// Sending returns a context whose gRPC calls carry a traceparent. It returns ctx itself for "".
func Sending(ctx context.Context, parent string) context.Context {
	if parent == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, header, parent)
}

// Propagate is a grpc.UnaryClientInterceptor that sends the span of a call's context.
func Propagate(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(Sending(ctx, Parent(ctx)), method, in, out, conn, opts...)
}

// Sent returns the traceparent for a call: the one that Sending has added, or else that of the span.
func Sent(ctx context.Context) string {
	if md, _ := metadata.FromOutgoingContext(ctx); len(md[header]) > 0 {
		return md[header][0]
	}
	return Parent(ctx)
}
