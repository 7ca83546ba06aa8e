package engine

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
)

// metrics of the two lanes, for operators.
type metrics struct {
	batch            prometheus.Histogram
	transaction      prometheus.Histogram
	heartbeat        prometheus.Histogram
	retries          *prometheus.CounterVec
	overloaded       prometheus.Counter
	skipped          prometheus.Counter
	cached           prometheus.Counter
	outdated         prometheus.Counter
	followUps        *prometheus.CounterVec
	pauses           *prometheus.CounterVec
	pause            prometheus.Gauge
	clockUncertainty prometheus.Gauge
	generation       prometheus.Gauge
	dataLosses       prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	f := promauto.With(r)
	seconds := prometheus.ExponentialBuckets(0.0005, 2, 14)
	m := &metrics{
		batch: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "forgeyard_engine_batch_commands",
			Help:    "Commands of one transaction.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 10),
		}),
		transaction: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "forgeyard_engine_transaction_seconds",
			Help:    "Duration of one transaction, failed ones too.",
			Buckets: seconds,
		}),
		heartbeat: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "forgeyard_engine_heartbeat_seconds",
			Help:    "Duration of one statement of heartbeats.",
			Buckets: seconds,
		}),
		retries: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_engine_failed_transactions_total",
			Help: "Transactions that failed, by class of the error.",
		}, []string{"class"}),
		overloaded: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_engine_overloaded_total",
			Help: "Commands and heartbeats refused because a queue was full.",
		}),
		skipped: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_engine_heartbeats_skipped_total",
			Help: "Heartbeats that found their row locked.",
		}),
		cached: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_engine_remembered_transactions_total",
			Help: "Transactions that were decided on what the replica remembered.",
		}),
		outdated: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_engine_outdated_decisions_total",
			Help: "Decisions on what the replica remembered that had to be made again.",
		}),
		followUps: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_engine_second_looks_total",
			Help: "Queues that a transaction could not serve by itself, by result: served again at once, or left to the sweep.",
		}, []string{"result"}),
		pauses: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_time_pauses_total",
			Help: "Expiry pauses begun, by cause.",
		}, []string{"cause"}),
		pause: f.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_time_pause_seconds",
			Help: "Rest of the expiry pause for the session with the longest ttl, at the last reading.",
		}),
		clockUncertainty: f.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_store_clock_uncertainty_seconds",
			Help: "Uncertainty of the difference between the clock of the store and boottime.",
		}),
		generation: f.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_generation",
			Help: "Generation of epochs in force.",
		}),
		dataLosses: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_history_cuts_total",
			Help: "Times that the database may have lost data, by a restore or a failover.",
		}),
	}
	// An alert on the rise of a series misses the first event unless the series begins at 0.
	for _, cause := range []storeclock.Cause{storeclock.Start, storeclock.Stepped, storeclock.Stalled, storeclock.DataLoss} {
		m.pauses.WithLabelValues(string(cause))
	}
	for _, class := range []string{"conflict", "outcome-unknown", "unavailable", classDataLoss, classDomains, classClockStep, "other"} {
		m.retries.WithLabelValues(class)
	}
	m.followUps.WithLabelValues("queued")
	m.followUps.WithLabelValues("left")
	return m
}
