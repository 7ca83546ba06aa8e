package proxy

import "github.com/prometheus/client_golang/prometheus"

// metrics are those that no other effects have.
type metrics struct {
	proven *prometheus.CounterVec
	reads  prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) metrics {
	m := metrics{
		proven: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_proven_effects_total", Help: "Unknown effects that a probe settled, by outcome.",
		}, []string{"outcome"}),
		reads: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_reads_total", Help: "Reads that were passed on.",
		}),
	}
	reg.MustRegister(m.proven, m.reads)
	return m
}
