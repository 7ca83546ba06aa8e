package tracing_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
)

const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func TestTracingThatIsOffAllocatesNothing(t *testing.T) {
	base := t.Context()
	var off *tracing.Tracer
	require.Zero(t, testing.AllocsPerRun(100, func() {
		ctx, span := off.Call(tracing.Continue(base, ""), tracing.Acquire)
		sent := tracing.Sending(ctx, tracing.Parent(ctx))
		span.End(func() tracing.Facts {
			return tracing.Facts{Result: strings.Repeat("a", 100), Failed: sent.Err() != nil}
		})
	}))
}

func TestAParentTravelsAsText(t *testing.T) {
	t.Parallel()
	ctx := tracing.Continue(t.Context(), parent)
	require.Equal(t, parent, tracing.Parent(ctx))
	require.Equal(t, parent, tracing.Parent(tracing.Continue(ctx, strings.Replace(parent, "b7", "aa", 1))), "the span of the context counts first")
	for _, invalid := range []string{"00", parent[:40], "00-" + strings.Repeat("0", 32) + parent[35:], "\x1b[2J", parent + "-more"} {
		require.Empty(t, tracing.Parent(tracing.Continue(t.Context(), invalid)), "%q", invalid)
	}
}

func TestASpanHasOnlyItsFacts(t *testing.T) {
	t.Parallel()
	recorded := tracetest.NewSpanRecorder()
	ctx, outer := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorded)).Tracer("caller").Start(context.Background(), "deploy")
	_, span := tracing.Of(ctx).Call(ctx, tracing.Release)
	span.End(tracing.Facts{Scope: "acme/environment:prod", Epoch: 1<<60 + 1}.Unanswered)
	got := recorded.Ended()[0]
	require.Equal(t, outer.SpanContext(), got.Parent())
	require.Equal(t, sdk.Status{Code: codes.Error, Description: "error"}, got.Status())
	require.Equal(t, []attribute.KeyValue{
		attribute.String("concurrency.result", "error"), attribute.String("concurrency.scope", "acme/environment:prod"),
		attribute.String("concurrency.epoch", "1152921504606846977"),
	}, got.Attributes())
	require.Empty(t, got.Events())
}
