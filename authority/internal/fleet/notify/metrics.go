package notify

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics of the hints, for operators.
type metrics struct {
	sent      *prometheus.CounterVec
	heard     *prometheus.CounterVec
	dropped   prometheus.Counter
	lost      prometheus.Counter
	listening prometheus.Gauge
}

func newMetrics(r prometheus.Registerer) *metrics {
	f := promauto.With(r)
	m := &metrics{
		sent: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_feed_sent_total",
			Help: "Notifications about sessions, sent to other replicas.",
		}, []string{"result"}),
		heard: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_feed_heard_total",
			Help: "Notifications about sessions, received from other replicas, by where their node is connected.",
		}, []string{"node"}),
		dropped: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_feed_dropped_total",
			Help: "Notifications that were dropped because their queue was full.",
		}),
		lost: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_feed_connections_lost_total",
			Help: "Times that the connection for notifications was lost or refused.",
		}),
		listening: f.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_feed_listening",
			Help: "1 while the connection for notifications is open. The check `notifications` tests that they arrive.",
		}),
	}
	m.sent.WithLabelValues("sent")
	m.sent.WithLabelValues("failed")
	for _, where := range []string{"here", "elsewhere", "malformed"} {
		m.heard.WithLabelValues(where)
	}
	return m
}
