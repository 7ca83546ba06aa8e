package egress

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

// Metrics count the effects of one kind.
type Metrics struct {
	Refused *prometheus.CounterVec // by refusal code
	Ended   *prometheus.CounterVec // by outcome
	Running prometheus.Gauge
}

// NewMetrics returns the metrics of mutations and declared effects, which count together: they are
// registered by the first caller.
func NewMetrics(reg prometheus.Registerer) Metrics {
	m := Metrics{
		Refused: registerOrReuse(reg, prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_refused_calls_total",
			Help: "Rejected requests, by refusal code.",
		}, []string{"code"})),
		Ended: registerOrReuse(reg, prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_effects_total",
			Help: "Effects that were started: writes through the proxy, and those that a job has declared.",
		}, []string{"outcome"})),
		Running: registerOrReuse(reg, prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_sidecar_running_effects",
			Help: "Started effects that have no outcome yet.",
		})),
	}
	m.InitSeriesAtZero()
	return m
}

// InitSeriesAtZero makes the counters begin at 0. A query for the rise of a series misses the event that creates it.
func (m Metrics) InitSeriesAtZero() {
	codes := []gate.Code{
		gate.CodeUncertain, gate.CodeLost, gate.CodeSuperseded, gate.CodeStaleEpoch, gate.CodeNoHold, gate.CodeEffectUnknown,
		gate.CodeEffectRunning, gate.CodeEffectDone, gate.CodeKeyConflict, gate.CodeBlocked, gate.CodeRouteDenied,
		gate.CodeWrongScope, gate.CodeBadRequest, gate.CodeProviderUnreachable, gate.CodeOutcomeUnknown,
	}
	for _, code := range codes {
		m.Refused.WithLabelValues(string(code))
	}
	for _, outcome := range []effect.State{effect.Succeeded, effect.Failed, effect.Unknown} {
		m.Ended.WithLabelValues(string(outcome))
	}
}

// registerOrReuse returns c, or the collector that is registered in its place.
func registerOrReuse[C prometheus.Collector](reg prometheus.Registerer, c C) C {
	err := reg.Register(c)
	if there, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		return there.ExistingCollector.(C)
	}
	if err != nil {
		panic("egress: register metrics: " + err.Error()) // two descriptions of one name
	}
	return c
}
