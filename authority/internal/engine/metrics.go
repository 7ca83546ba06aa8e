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
			Help:    "Commands in one transaction.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 10),
		}),
		transaction: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "forgeyard_engine_transaction_seconds",
			Help:    "Duration of a transaction, also of a failed one.",
			Buckets: seconds,
		}),
		heartbeat: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "forgeyard_engine_heartbeat_seconds",
			Help:    "Duration of one batch of heartbeats.",
			Buckets: seconds,
		}),
		retries: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_engine_failed_transactions_total",
			Help: "Failed transactions. Most are retried. `domains-changed` and `clock-step` are not faults.",
		}, []string{"class"}),
		overloaded: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_engine_overloaded_total",
			Help: "Commands and heartbeats that were rejected because of overload.",
		}),
		skipped: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_engine_heartbeats_skipped_total",
			Help: "Heartbeats that found their row locked, and were renewed separately.",
		}),
		cached: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_engine_remembered_transactions_total",
			Help: "Transactions that were decided from the cache, without reading Postgres first.",
		}),
		outdated: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_engine_outdated_decisions_total",
			Help: "Transactions that were decided from the cache and then retried, because the cache was out of date.",
		}),
		followUps: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_engine_second_looks_total",
			Help: "Queues that needed another transaction: they were served again at once, or left to the sweep.",
		}, []string{"result"}),
		pauses: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_time_pauses_total",
			Help: "Expiry pauses: `start`, `stalled`, `parted` (a clock jumped) or `history-cut` (data loss).",
		}, []string{"cause"}),
		pause: f.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_time_pause_seconds",
			Help: "Remaining time of the expiry pause, for the session with the longest ttl.",
		}),
		clockUncertainty: f.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_store_clock_uncertainty_seconds",
			Help: "Error bound of the replica's estimate of the database clock.",
		}),
		generation: f.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_generation",
			Help: "Generation of the epochs. With sites, each domain has its own.",
		}),
		dataLosses: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_history_cuts_total",
			Help: "Data losses that this replica detected while it ran: a restore, or a failover that was not recovered.",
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
