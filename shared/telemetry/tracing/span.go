package tracing

import (
	"strconv"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// Span is a span that has started. The zero Span does nothing.
type Span struct{ span trace.Span }

// Facts is all that a span can say. Empty fields are left out.
type Facts struct {
	Result string // one word: a state, or the code of a response
	Reason string // one word that refines Result
	Failed bool   // the status of the span is Error. A busy scope is a response, and no failure

	Scope  string // the first one of a request
	Holder string
	Lease  string
	Epoch  uint64
	Node   string

	HeldBy      string // the holder that is in the way
	Provider    string
	Effect      string // its id
	Operation   string // of an idempotency key
	Attempt     string // the same
	Reservation string // its id
}

// End ends the span. It calls facts only if the span is recorded.
func (s Span) End(facts func() Facts) {
	if s.span == nil {
		return
	}
	if s.span.IsRecording() {
		f := facts()
		s.span.SetAttributes(f.toAttributes()...)
		if f.Failed {
			s.span.SetStatus(codes.Error, f.Result)
		}
	}
	s.span.End()
}

// toAttributes writes the epoch as text, because it is too large for the numbers of JavaScript.
func (f Facts) toAttributes() (out []attribute.KeyValue) {
	add := func(key, value string) {
		if value != "" {
			out = append(out, attribute.String("concurrency."+key, value))
		}
	}
	add("result", f.Result)
	add("reason", f.Reason)
	add("scope", f.Scope)
	add("holder", f.Holder)
	add("lease", f.Lease)
	if f.Epoch != 0 {
		add("epoch", strconv.FormatUint(f.Epoch, 10))
	}
	add("node", f.Node)
	add("held_by", f.HeldBy)
	add("provider", f.Provider)
	add("effect", f.Effect)
	add("operation", f.Operation)
	add("attempt", f.Attempt)
	add("reservation", f.Reservation)
	return out
}

// Unanswered returns f for a request that ended with an error instead of a response.
func (f Facts) Unanswered() Facts {
	f.Result, f.Failed = "error", true
	return f
}
