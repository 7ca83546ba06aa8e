package credential

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	renewals *prometheus.CounterVec
}

// newMetrics computes the remaining validity of the certificate at each scrape.
func newMetrics(reg prometheus.Registerer, left func() time.Duration) metrics {
	m := metrics{renewals: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "forgeyard_sidecar_certificate_renewals_total",
		Help: "Renewals of the node's certificate: `renewed` or `failed`.",
	}, []string{"result"})}
	m.renewals.WithLabelValues("renewed")
	m.renewals.WithLabelValues("failed")
	reg.MustRegister(m.renewals, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "forgeyard_sidecar_certificate_expires_seconds",
		Help: "Time until the node's certificate expires. Negative after that.",
	}, func() float64 { return left().Seconds() }))
	return m
}
