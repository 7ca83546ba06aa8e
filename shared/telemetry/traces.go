package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing/otlp"
)

// StartTraces starts the export of a daemon's spans, with its log line and its metric. It returns
// nil if tracing is off.
func StartTraces(c otlp.Config, program, instance string, log *zap.Logger, reg prometheus.Registerer) (*otlp.Provider, error) {
	spans := promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
		Name: "forgeyard_trace_spans_total",
		Help: "Spans that were `exported`, or `failed`.",
	}, []string{"result"})
	spans.WithLabelValues("exported")
	spans.WithLabelValues("failed")
	return otlp.Start(c, otlp.Service{
		Name:     program,
		Instance: instance,
		Clock:    clock.System(),
		Failed:   func(err error) { log.Warn("spans were not exported", zap.Error(err)) },
		Counted:  func(result string, n int) { spans.WithLabelValues(result).Add(float64(n)) },
	})
}
