package egress_test

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

type reportedWrites struct{ total uint64 }

func (r *reportedWrites) ReportRejectedWrites(_ context.Context, totals []stale.Total) ([]string, error) {
	r.total = totals[0].Writes
	return nil, nil
}

func rejectRequests(x egress.Effects, g *gate.Gate, key ownership.Key, n int) {
	for range n {
		_, refused := g.Admit(key)
		x.Refuse(effect.Effect{Provider: "p", Operation: "o"}, refused)
	}
}

func readRefusedCalls(t *testing.T, registry *prometheus.Registry) (sum float64) {
	families, err := registry.Gather()
	require.NoError(t, err)
	for _, family := range families {
		if family.GetName() == "forgeyard_sidecar_refused_calls_total" {
			for _, m := range family.GetMetric() {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// endNestedHold returns the key of an ended hold that has shared the lease of outer.
func endNestedHold(g *gate.Gate, outer ownership.Key) ownership.Key {
	inner := node.Entry{Term: g.Term(outer)}
	inner.Term.Key = ownership.NewKey()
	g.Publish(inner)
	g.Forget(inner.Term.Key)
	return inner.Term.Key
}

func TestRefuse_CountsNoStaleWriteWhileTheLeaseHasAHold(t *testing.T) {
	t.Parallel()
	g, outer := hold(t)
	inner := endNestedHold(g, outer)
	x := newEffects(&record{})
	x.Stale = stale.NewCounter()
	var reported reportedWrites
	rejectRequests(x, g, inner, 2)
	x.Stale.Report(t.Context(), &reported)
	require.Zero(t, reported.total)

	g.Forget(outer)
	rejectRequests(x, g, inner, 1)
	x.Stale.Report(t.Context(), &reported)
	require.EqualValues(t, 1, reported.total)
}

func TestRefuse_LimitsTheLinesOfRequestsThatNoLeaseCounts(t *testing.T) {
	t.Parallel()
	live, outer := hold(t)
	ended, endedKey := hold(t)
	ended.Forget(endedKey)
	for name, c := range map[string]struct {
		gate   *gate.Gate
		key    ownership.Key
		isRead bool
	}{
		"read":        {ended, endedKey, true},
		"unknown key": {ended, ownership.NewKey(), false},
		"nested hold": {live, endNestedHold(live, outer), false},
	} {
		core, logs := observer.New(zap.WarnLevel)
		clk := clocktest.New(time.Now())
		x := newEffects(&record{}).WithRead(c.isRead)
		x.Stale = stale.NewCounter()
		x.Log = zap.New(core)
		x.Clock = clk
		registry := prometheus.NewRegistry()
		x.Metrics = egress.NewMetrics(registry)
		rejectRequests(x, c.gate, c.key, 200)
		require.Len(t, logs.TakeAll(), 20, name)
		require.EqualValues(t, 200, readRefusedCalls(t, registry), name)

		clk.Advance(time.Minute)
		rejectRequests(x, c.gate, c.key, 2)
		require.EqualValues(t, 180, logs.All()[0].ContextMap()["dropped_lines"], name)
		require.NotContains(t, logs.All()[1].ContextMap(), "dropped_lines", name)
	}
}

func TestRefuse_StartsNoSpanForAFloodWithAnEndedKey(t *testing.T) {
	t.Parallel()
	g, key := hold(t)
	g.Forget(key)
	spans := tracetest.NewSpanRecorder()
	x := newEffects(&record{})
	x.Stale = stale.NewCounter()
	x.Tracer = tracing.New(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	rejectRequests(x, g, key, 200)
	require.Len(t, spans.Started(), 21, "the first 20 writes, and the 100th")
}
