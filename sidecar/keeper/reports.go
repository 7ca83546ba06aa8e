package keeper

import (
	"cmp"
	"context"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// logReports logs the reports of the node, and passes them to the metrics and traces.
func (k *Keeper) logReports(reports []node.Report) {
	for i := range reports {
		r := &reports[i]
		k.metrics.countReport(r)
		k.traces.observeReport(r)
		if line := k.log.Check(logLevel(r), string(r.What)); line != nil {
			line.Write(k.logFields(r)...)
		}
	}
}

func logLevel(r *node.Report) zapcore.Level {
	switch r.What {
	case node.HeartbeatRenewed, node.HeartbeatRefused:
		return zap.DebugLevel
	case node.HoldRestored, node.LeaseReclaimed, node.SessionClosed, node.AccountSettled, node.SurvivorsEnded:
		return zap.InfoLevel
	case node.HoldChanged:
		switch r.Term.State {
		case ownership.Acquiring, ownership.Waiting: // once for each attempt
			return zap.DebugLevel
		case ownership.Releasing:
			if r.Term.Reason == ownership.ReleasedByCaller { // the line of its end says the same
				return zap.DebugLevel
			}
			return zap.InfoLevel
		case ownership.Owned, ownership.Unowned:
			return zap.InfoLevel
		}
	}
	return zap.WarnLevel
}

func (k *Keeper) logFields(r *node.Report) []zap.Field {
	if r.Term != nil {
		k.fields = appendTermFields(k.fields[:0], r.Term, r.From)
		return k.fields
	}
	fields := []zap.Field{zap.String("session", k.status.Load().Session)}
	if l := r.Lease; l.Lease != "" {
		fields = append(fields, zap.Stringer("scope", l.Scope), zap.Stringer("epoch", epoch.Epoch(l.Epoch)), zap.String("lease", l.Lease), zap.Int("unknown", r.Count))
	}
	switch r.What {
	case node.ClockJumped:
		return append(fields, zap.String("why", r.Detail))
	case node.SessionRefused, node.AccountRefused:
		return append(fields, zap.String("reason", r.Detail))
	case node.HeartbeatFailed:
		return append(fields, zap.Int("attempt", r.Count), zap.String("error", r.Detail))
	case node.FetchFailed, node.ClaimFailed, node.ReleaseFailed, node.AccountFailed, node.LearnFailed, node.ResultFailed, node.ResultRefused, node.ReclaimRefused,
		node.ConvertFailed, node.UsesNotReported, node.SurvivorsNotReported:
		return append(fields, zap.String("error", r.Detail))
	case node.SurvivorsFound:
		return append(fields, zap.String("processes", r.Detail))
	case node.AccountSettled, node.AccountUnknown:
		return append(fields, zap.String("detail", r.Detail))
	}
	return fields
}

func appendTermFields(fields []zap.Field, t *ownership.Term, from ownership.State) []zap.Field {
	fields = append(fields,
		zap.Stringer("scope", &t.Scope), zap.Stringer("epoch", &t.Epoch), zap.String("state", string(t.State)),
		zap.String("from", string(from)), zap.String("reason", string(t.Reason)), zap.String("detail", t.Detail), zap.String("lease", t.Lease),
	)
	if t.Successor != nil {
		fields = append(fields, zap.String("successor", t.Successor.Holder.ID), zap.Stringer("successor_holder", t.Successor.Holder),
			zap.Stringer("successor_epoch", t.Successor.Epoch))
	}
	return fields
}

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
		b.hold = t.Key
		b.parent = t.Trace
		b.fresh = true
	case t.Key == b.hold && !t.State.IsHeld():
		b.hold = ownership.Key{}
		b.parent = ""
		b.fresh = false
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
	a, err = k.sendHeartbeat(ctx, b)
	if a.Code != lease.Renewed {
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
