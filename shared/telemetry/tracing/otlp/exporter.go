package otlp

import (
	"context"
	"fmt"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"

	"github.com/forgeyard/concurrency/shared/boottime"
)

// reportEvery is the least time between two reports of a failure.
const reportEvery = time.Minute

// exporter counts and reports exports. The SDK calls it from one goroutine at a time.
type exporter struct {
	sdk.SpanExporter
	service    Service
	quietUntil boottime.Instant
}

// ExportSpans implements sdk.SpanExporter. It returns no error, which the SDK would print.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	result, err := "exported", e.SpanExporter.ExportSpans(ctx, spans)
	if err != nil {
		result = "failed"
	}
	if e.service.Counted != nil {
		e.service.Counted(result, len(spans))
	}
	if now := e.service.Clock.Boot(); err != nil && !now.Before(e.quietUntil) {
		e.quietUntil = now.Add(reportEvery)
		e.service.Failed(fmt.Errorf("%.300s", err.Error())) // it has the body of the response
	}
	return nil
}
