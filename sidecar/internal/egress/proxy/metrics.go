package proxy

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/forgeyard/concurrency/shared/effect"
)

// metrics has the metrics that only the proxy uses. egress.Metrics has the shared ones.
type metrics struct {
	proven   *prometheus.CounterVec
	unprobed prometheus.Counter
	reads    prometheus.Counter
	repeats  *prometheus.CounterVec
}

// The results of a retry.
const (
	repeatWaited   = "waited"
	repeatProvider = "provider"
	repeatJournal  = "journal"
	repeatSettled  = "settled"
)

func newMetrics(reg prometheus.Registerer) metrics {
	m := metrics{
		proven: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_proven_effects_total",
			Help: "Unknown effects that a probe has resolved.",
		}, []string{"outcome"}),
		unprobed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_unprobed_effects_total",
			Help: "Unknown effects that got no probe, because too many waited for one.",
		}),
		repeats: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_repeated_calls_total",
			Help: "Retries of a write. `waited`: it waited for an attempt that was still running. " +
				"`provider`: the write had succeeded, and its response was fetched from the provider. " +
				"`journal`: it got the recorded response. `settled`: it gave an unknown effect an outcome.",
		}, []string{"result"}),
		reads: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_reads_total",
			Help: "Reads that were forwarded.",
		}),
	}
	m.proven.WithLabelValues(string(effect.Succeeded))
	m.proven.WithLabelValues(string(effect.Failed))
	for _, result := range []string{repeatWaited, repeatProvider, repeatJournal, repeatSettled} {
		m.repeats.WithLabelValues(result)
	}
	reg.MustRegister(m.proven, m.unprobed, m.reads, m.repeats)
	return m
}
