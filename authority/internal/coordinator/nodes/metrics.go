package nodes

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics of registrations and certificates (DESIGN 8).
type metrics struct {
	nodeConflicts   prometheus.Counter
	invalidReceipts prometheus.Counter
	ahead           prometheus.Counter
	enrolRefused    prometheus.Counter
	refusedNodes    prometheus.Counter
	renewals        prometheus.Counter
	denied          prometheus.Counter
}

func newMetrics(r prometheus.Registerer) metrics {
	one := func(name, help string) prometheus.Counter {
		return promauto.With(r).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return metrics{
		nodeConflicts:   one("concurrency_node_conflicts_total", "Registrations that conflicted with another process of the same node."),
		invalidReceipts: one("concurrency_invalid_receipts_total", "Registrations with a receipt that this authority has not issued."),
		enrolRefused:    one("forgeyard_enrolments_refused_total", "Join tokens and identity tokens that were rejected."),
		refusedNodes:    one("forgeyard_nodes_refused_total", "Registrations of revoked or removed nodes."),
		denied:          one("forgeyard_node_requests_denied_total", "Requests for a scope that no grant of the node covers."),
		renewals:        one("forgeyard_node_certificates_renewed_total", "Certificates that nodes have renewed."),
		ahead:           one("concurrency_node_ahead_total", "Heartbeats of a node that knows newer state than the database has, a sign of a restore."),
	}
}
