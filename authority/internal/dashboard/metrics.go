package dashboard

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	pages    *prometheus.HistogramVec
	signIns  *prometheus.CounterVec
	refusals *prometheus.CounterVec
}

func newMetrics(r prometheus.Registerer, streams *atomic.Int64) metrics {
	f := promauto.With(r)
	f.NewGaugeFunc(prometheus.GaugeOpts{Name: "forgeyard_dashboard_streams", Help: "Open pages with live updates."},
		func() float64 { return float64(streams.Load()) })
	m := metrics{
		pages: f.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "forgeyard_dashboard_page_seconds",
			Help:    "Time until a page was ready to be sent.",
			Buckets: []float64{.01, .025, .05, .1, .2, .5, 2},
		}, []string{"page"}),
		signIns: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_dashboard_sign_ins_total",
			Help: "Attempts to sign in.",
		}, []string{"method", "result"}),
		refusals: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_dashboard_refusals_total",
			Help: "Requests that the dashboard rejected.",
		}, []string{"reason"}),
	}
	for _, method := range []string{"token", "oidc"} {
		m.signIns.WithLabelValues(method, "accepted")
		m.signIns.WithLabelValues(method, "refused")
	}
	for _, reason := range []string{"too-many-streams", "role", "foreign-form"} {
		m.refusals.WithLabelValues(reason)
	}
	return m
}
