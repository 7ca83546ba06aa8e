package forward

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

func newMetrics(reg prometheus.Registerer) egress.Metrics {
	m := egress.Metrics{
		Refused: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_refused_connections_total",
			Help: "Raw connections that were rejected.",
		}, []string{"code"}),
		Ended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_connections_total",
			Help: "Raw connections that have ended.",
		}, []string{"outcome"}),
		Running: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_sidecar_open_connections",
			Help: "Raw connections that are open.",
		}),
	}
	m.InitSeriesAtZero()
	reg.MustRegister(m.Refused, m.Ended, m.Running)
	return m
}
