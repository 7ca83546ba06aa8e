package audit

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/forgeyard/concurrency/authority/internal/monitor/audit/chain"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

type metrics struct {
	chained    prometheus.Counter
	lag        prometheus.Gauge
	problems   prometheus.Gauge
	verifiedAt prometheus.Gauge
	tails      *prometheus.CounterVec
	failures   *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer, head func() store.AuditLink) *metrics {
	with := promauto.With(reg)
	gauge := func(name, help string) prometheus.Gauge {
		return with.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	counters := func(name, help, label string, values []string) *prometheus.CounterVec {
		c := with.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
		for _, v := range values {
			c.WithLabelValues(v)
		}
		return c
	}
	if reg != nil {
		reg.MustRegister(headCollector(head))
	}
	return &metrics{
		chained:    with.NewCounter(prometheus.CounterOpts{Name: "forgeyard_audit_chained_lines_total", Help: "Lines of the audit log that this replica has added to the hash chain."}),
		lag:        gauge("forgeyard_audit_chain_lag_seconds", "Age of the first line of the audit log that is not chained."),
		problems:   gauge("forgeyard_audit_problems", "Differences between the audit log and its chain that the last verification found."),
		verifiedAt: gauge("forgeyard_audit_verified_timestamp_seconds", "Time of the last verification of the audit log."),
		tails: counters("forgeyard_audit_tails_total", "Times that the last links of the audit chain were missing, by the action of the line that records it.",
			"action", []string{auditaction.TailLost, auditaction.TailRemoved}),
		failures: counters("forgeyard_audit_chain_failures_total", "Failed rounds of work on the audit chain.", "work", []string{"extend", "verify", "prune"}),
	}
}

// headCollector exports number and hash of the same link. The hash is a value, because a label
// would make a new series for each link.
func headCollector(head func() store.AuditLink) prometheus.CollectorFunc {
	number := prometheus.NewDesc("forgeyard_audit_chain_head", "Number of the last link of the audit chain.", nil, nil)
	hash := prometheus.NewDesc("forgeyard_audit_chain_head_hash", "The first 12 hexadecimal digits of the hash of the last link, as a number.", nil, nil)
	return func(out chan<- prometheus.Metric) {
		h := chain.HeadOf(head())
		digits, _ := strconv.ParseUint(h.Hash[:min(len(h.Hash), chain.ShortestHash)], 16, 64) // 0 without a link
		out <- prometheus.MustNewConstMetric(number, prometheus.GaugeValue, float64(h.Number))
		out <- prometheus.MustNewConstMetric(hash, prometheus.GaugeValue, float64(digits))
	}
}
