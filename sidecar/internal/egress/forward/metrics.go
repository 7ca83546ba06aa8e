package forward

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

func newMetrics(reg prometheus.Registerer) egress.Metrics {
	m := egress.Metrics{
		Refused: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_refused_connections_total",
			Help: "Raw connections that were not let through, by refusal code.",
		}, []string{"code"}),
		Ended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_connections_total",
			Help: "Raw connections that were begun and have ended, by outcome.",
		}, []string{"outcome"}),
		Running: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_sidecar_open_connections",
			Help: "Raw connections between their intent and their outcome.",
		}),
	}
	m.InitSeriesAtZero()
	reg.MustRegister(m.Refused, m.Ended, m.Running)
	return m
}
