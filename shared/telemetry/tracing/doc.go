// Package tracing makes the OpenTelemetry spans of all three programs and of the Go client, and
// carries their context from one to the next in the W3C form "traceparent". It uses only the
// OpenTelemetry API. Package otlp has the SDK, and sends the spans.
//
// # Guarantees
//
//   - A nil [Tracer] is off. It allocates nothing, and neither does a context without a span
//     (TestTracingThatIsOffAllocatesNothing).
//   - A span has only the attributes of [Facts], and no text of an error. Hold keys, tokens, paths
//     and idempotency keys have no field there (TestASpanHasOnlyItsFacts).
//   - An invalid traceparent is ignored (TestAParentTravelsAsText).
//
// Not guaranteed: that tracestate and baggage are carried.
//
// To test it:
//
//	go test ./shared/telemetry/tracing/...
package tracing
