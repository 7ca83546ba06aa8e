package otlp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/buildinfo"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

const (
	// StopTimeout is how long a program waits at its end for the collector.
	StopTimeout = 500 * time.Millisecond
	// MaxQueue bounds the spans that wait for their export.
	MaxQueue = 8192

	batchEvery   = time.Second
	maxAttribute = 512 // characters
)

// Service is the program whose spans are sent.
type Service struct {
	Name     string
	Instance string // the node or the replica; may be empty
	Clock    clock.Clock
	Failed   func(error)                // is notified of spans that were not exported
	Counted  func(result string, n int) // is notified of each batch: exported or failed; may be nil
}

// Provider sends spans in the background. A nil Provider is off.
type Provider struct {
	sdk    *sdk.TracerProvider
	failed func(error)
}

// Start returns the Provider of a daemon, or nil if c has no endpoint. It does not connect yet.
func Start(c Config, s Service) (*Provider, error) {
	var p conffile.Problems
	options := c.buildExporterOptions(&p)
	if err := p.Err(); err != nil || c.Endpoint == "" {
		return nil, err
	}
	return newProvider(s, options, sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(float64(c.SamplePercent)/100))))
}

// FromEnvironment returns the Provider that the OTEL_ variables ask for, or nil if they name no
// endpoint. The SDK reads all further ones itself, from the environment of the process:
// https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/
func FromEnvironment(getenv func(string) string, s Service) (*Provider, error) {
	setting := func(name string) string {
		return cmp.Or(getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), getenv("OTEL_EXPORTER_OTLP_"+name))
	}
	endpoint, protocol := setting("ENDPOINT"), cmp.Or(setting("PROTOCOL"), "http/protobuf")
	if endpoint == "" || strings.EqualFold(getenv("OTEL_SDK_DISABLED"), "true") || !strings.Contains(cmp.Or(getenv("OTEL_TRACES_EXPORTER"), "otlp"), "otlp") {
		return nil, nil
	}
	if protocol != "http/protobuf" && protocol != "http/json" {
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL %.40q: must be http/protobuf or http/json", protocol)
	}
	u, err := parseEndpoint(endpoint) // the SDK would fall back to localhost
	if err != nil {
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_ENDPOINT: %w", err)
	}
	if getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == "" {
		u = u.JoinPath("v1", "traces")
	}
	return newProvider(s, []otlptracehttp.Option{otlptracehttp.WithEndpointURL(u.String())})
}

func newProvider(s Service, options []otlptracehttp.Option, more ...sdk.TracerProviderOption) (*Provider, error) {
	otel.SetLogger(logr.Discard()) // the SDK would print headers that it cannot parse
	inner, err := otlptracehttp.New(context.Background(), options...)
	if err != nil {
		return nil, fmt.Errorf("start the export of traces: %w", err)
	}
	limits := sdk.NewSpanLimits()
	limits.AttributeValueLengthLimit = maxAttribute
	batches := sdk.WithBatcher(&exporter{SpanExporter: inner, service: s}, sdk.WithMaxQueueSize(MaxQueue), sdk.WithBatchTimeout(batchEvery))
	return &Provider{failed: s.Failed, sdk: sdk.NewTracerProvider(append(more, batches, sdk.WithRawSpanLimits(limits), sdk.WithResource(s.buildResource()))...)}, nil
}

// buildResource describes the program. OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES take precedence.
func (s Service) buildResource() *resource.Resource {
	own := []attribute.KeyValue{attribute.String("service.name", s.Name), attribute.String("service.version", buildinfo.Software(s.Name))}
	if s.Instance != "" {
		own = append(own, attribute.String("service.instance.id", s.Instance))
	}
	described, _ := resource.New(context.Background(), resource.WithAttributes(own...), resource.WithFromEnv()) // it has what could be read
	return described
}

// Tracer returns what starts spans; nil for a nil Provider.
func (p *Provider) Tracer() *tracing.Tracer {
	if p == nil {
		return nil
	}
	return tracing.New(p.sdk)
}

// MakeGlobal makes p the provider of the libraries in this process.
func (p *Provider) MakeGlobal() { otel.SetTracerProvider(p.sdk) }

// Stop sends the spans that wait. It blocks for StopTimeout at most.
func (p *Provider) Stop() {
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), StopTimeout)
	defer cancel()
	if err := p.sdk.Shutdown(ctx); errors.Is(err, context.DeadlineExceeded) {
		p.failed(fmt.Errorf("the collector did not accept them within %s", StopTimeout))
	}
}
