package doctor

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// nodeCounts is what a run has counted for each node. The zero value has no node.
type nodeCounts struct {
	leases   map[leaseLabels]int
	standbys map[standbyLabels]int
	findings map[findingLabels]int
}

type nodeLabels struct{ node, tenants string }

type leaseLabels struct {
	nodeLabels
	scopeKind  scope.Kind
	holderKind lease.HolderKind
	state      lease.State
}

type standbyLabels struct {
	nodeLabels
	scopeKind scope.Kind
}

type findingLabels struct {
	nodeLabels
	check string
}

func newNodeLabels(node string, tenants []string) nodeLabels {
	return nodeLabels{node: node, tenants: strings.Join(tenants, ",")}
}

// countByNode takes the verdicts in the order of allChecks. It counts no lease if the records were not read.
func countByNode(f *facts, verdicts []verdict) nodeCounts {
	counts := nodeCounts{leases: map[leaseLabels]int{}, standbys: map[standbyLabels]int{}, findings: map[findingLabels]int{}}
	for _, l := range f.Leases {
		if s, hasNode := f.SessionsByID[l.Session]; hasNode { // a keep and the lease of an operator have none
			counts.leases[leaseLabels{newNodeLabels(s.Node, s.Tenants), l.Scope.Kind(), l.Holder.Kind, l.State}]++
		}
	}
	for _, w := range f.Waiters {
		wanted := w.ScopeRequests[0].Scope
		s, hasNode := f.SessionsByID[w.Session]
		if hasNode && operator.IsStandby(&w, f.Held[wanted]) {
			counts.standbys[standbyLabels{newNodeLabels(s.Node, s.Tenants), wanted.Kind()}]++
		}
	}
	checks := allChecks()
	for i, v := range verdicts {
		counts.addFindings(checks[i].id, v.findings)
	}
	return counts
}

// addFindings adds a bounded number, because one fault can concern every node, and each series can be an alert.
func (c nodeCounts) addFindings(check string, findings []finding) {
	added := 0
	for _, found := range findings {
		if found.Node != "" && added < maxUnwellNodeSeries {
			c.findings[findingLabels{newNodeLabels(found.Node, found.tenants), check}]++
			added++
		}
	}
}

// newNodeCountCollector exports the result of the latest run.
func newNodeCountCollector(latest func() nodeCounts) prometheus.CollectorFunc {
	leases := newDesc("forgeyard_node_leases", "Leases of a node. `state` is `granted`, `live` or `draining`.", "node", "tenants", "scope_kind", "holder_kind", "state")
	standbys := newDesc("forgeyard_node_standbys", "Standbys that wait on a node.", "node", "tenants", "scope_kind")
	findings := newDesc("forgeyard_node_findings", "Problems that a health check has found with a node: at most 100 for each check.", "node", "tenants", "check")
	return func(out chan<- prometheus.Metric) {
		counts := latest()
		for l, n := range counts.leases {
			out <- prometheus.MustNewConstMetric(leases, prometheus.GaugeValue, float64(n), l.node, l.tenants, string(l.scopeKind), string(l.holderKind), string(l.state))
		}
		for l, n := range counts.standbys {
			out <- prometheus.MustNewConstMetric(standbys, prometheus.GaugeValue, float64(n), l.node, l.tenants, string(l.scopeKind))
		}
		for l, n := range counts.findings {
			out <- prometheus.MustNewConstMetric(findings, prometheus.GaugeValue, float64(n), l.node, l.tenants, l.check)
		}
	}
}
