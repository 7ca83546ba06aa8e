package keeper

import (
	"cmp"
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// failedBeatsEvery is the least time between two spans of heartbeats that failed.
const failedBeatsEvery = time.Minute

// beatTraces chooses the few heartbeats that get a span. One heartbeat renews all holds, so its
// span goes into the trace of the hold that was granted last. It belongs to the loop.
type beatTraces struct {
	hold       ownership.Key
	parent     string // of that hold, while it is held
	fresh      bool   // no heartbeat has a span in that trace yet
	quietUntil boottime.Instant
}

// observeReport tracks which hold was granted last.
func (b *beatTraces) observeReport(r *node.Report) {
	if r.What != node.HoldChanged {
		return
	}
	switch t := r.Term; {
	case t.State == ownership.Owned && r.From != ownership.Uncertain && t.Trace != "":
		b.hold, b.parent, b.fresh = t.Key, t.Trace, true
	case t.Key == b.hold && t.State != ownership.Owned && t.State != ownership.Uncertain:
		b.hold, b.parent, b.fresh = ownership.Key{}, "", false
	}
}

// traceParent returns the traceparent of a message, or "" if it is not traced.
func (k *Keeper) traceParent(m node.Message) string {
	switch c := m.Command; {
	case k.cfg.Tracer == nil:
	case m.Beat != nil && k.traces.fresh:
		k.traces.fresh = false
		return k.traces.parent
	case c == nil:
	case c.Acquire != nil:
		return c.Acquire.Trace
	case c.Release != nil:
		return c.Release.Trace
	case c.Cleaned != nil:
		return c.Cleaned.Trace
	}
	return ""
}

// sendTracedHeartbeat sends a heartbeat in a span if ctx has a parent. Any other heartbeat gets a span only
// if it fails, and no other one has failed lately.
func (k *Keeper) sendTracedHeartbeat(ctx context.Context, b lease.Beat) (a lease.Answer, err error) {
	if k.cfg.Tracer == nil {
		return k.sendHeartbeat(ctx, b)
	}
	began := k.cfg.Clock.Now()
	if tracing.Parent(ctx) != "" {
		ctx, span := k.cfg.Tracer.Call(ctx, tracing.Renew)
		a, err = k.sendHeartbeat(ctx, b)
		span.End(heartbeatSpanFacts(a, err))
		return a, err
	}
	if a, err = k.sendHeartbeat(ctx, b); a.Code != lease.Renewed {
		k.postToLoop(func() { k.traceFailedHeartbeat(began, heartbeatSpanFacts(a, err)) })
	}
	return a, err
}

func (k *Keeper) traceFailedHeartbeat(began time.Time, facts func() tracing.Facts) {
	if now := k.cfg.Clock.Boot(); !now.Before(k.traces.quietUntil) {
		k.traces.quietUntil = now.Add(failedBeatsEvery)
		k.cfg.Tracer.Called(tracing.Continue(context.Background(), k.traces.parent), tracing.Renew, began).End(facts)
	}
}

func heartbeatSpanFacts(a lease.Answer, err error) func() tracing.Facts {
	return func() tracing.Facts {
		return tracing.Facts{Result: cmp.Or(string(a.Code), "error"), Reason: string(a.Reason), Failed: err != nil || a.Code != lease.Renewed}
	}
}
