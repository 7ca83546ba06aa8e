package doctor

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/scope"
)

// These bound the series, because a network failure can cut off every node.
const (
	maxUnwellNodeSeries = 100
	maxScopesPerNode    = 10
)

// unwellNodes is what a run has found about the nodes that are not well. The zero value has none.
type unwellNodes struct {
	nodes []unwellNode // the most urgent first

	// What the bounds have left out:
	omittedAtRisk, omittedOthers, omittedScopes int

	// lastOutageEnd is of the latest outage that most nodes have shared. It is zero if there was none in the last hour.
	lastOutageEnd time.Time
}

type unwellNode struct {
	name, tenants  string
	condition      nodehealth.Condition
	leases         int
	uncertainSince time.Time // zero: it renews
	sessionEnd     time.Time
	leaseEnds      map[scope.Scope]time.Time // empty unless it is at risk
}

// isAtRisk reports whether the node has leases, and does not renew them.
func (n unwellNode) isAtRisk() bool { return n.leases > 0 && !n.uncertainSince.IsZero() }

// compareUrgency puts nodes at risk first, so that crashed runners without a job never displace one.
func (n unwellNode) compareUrgency(o unwellNode) int {
	if n.isAtRisk() != o.isAtRisk() {
		if n.isAtRisk() {
			return -1
		}
		return 1
	}
	return cmp.Or(n.condition.Compare(o.condition), n.sessionEnd.Compare(o.sessionEnd), strings.Compare(n.name, o.name), strings.Compare(n.tenants, o.tenants))
}

// findUnwellNodes finds none if the records were not read. A replica that is cut off from the store would
// otherwise go on naming a node that has recovered.
func findUnwellNodes(f *facts) (found unwellNodes) {
	leasesOf := map[string][]*lease.Lease{}    // by session, only of unwell nodes
	sessions := map[string]nodehealth.Status{} // of unwell nodes
	for _, s := range f.Sessions {
		status := f.assessNode(s)
		for _, o := range status.Outages {
			found.lastOutageEnd = clock.PickLater(found.lastOutageEnd, o.End)
		}
		isExcused := isNotRenewing(status) && !f.hadTimeToRenew(status)
		if status.Condition.Unwell() && !isExcused {
			sessions[s.ID] = status
		}
	}
	for i, l := range f.Leases {
		if _, isUnwell := sessions[l.Session]; isUnwell {
			leasesOf[l.Session] = append(leasesOf[l.Session], &f.Leases[i])
		}
	}
	byKey := map[string]unwellNode{} // two series with equal labels would fail the whole scrape
	for id, status := range sessions {
		s := f.SessionsByID[id]
		byKey[store.NodeKey(s.Node, s.Tenants)] = describeUnwellNode(f, s, status, leasesOf[id])
	}
	for _, n := range slices.SortedFunc(maps.Values(byKey), unwellNode.compareUrgency) {
		found.addNode(n)
	}
	return found
}

func describeUnwellNode(f *facts, s lease.Session, status nodehealth.Status, leases []*lease.Lease) unwellNode {
	n := unwellNode{name: s.Node, tenants: strings.Join(s.Tenants, ","), condition: status.Condition, leases: len(leases), sessionEnd: s.ExpiresAt}
	if !isNotRenewing(status) {
		return n
	}
	n.uncertainSince = s.ExpiresAt.Add(status.UncertainAfter - s.TTL)
	n.leaseEnds = map[scope.Scope]time.Time{}
	for _, l := range leases {
		end := f.rules.ForecastEnd(f.policy(l.Scope), *l, s)
		if end.After(n.leaseEnds[l.Scope]) { // it can have several units of one scope
			n.leaseEnds[l.Scope] = end
		}
	}
	return n
}

// addNode adds what fits within the bounds, and counts the rest.
func (u *unwellNodes) addNode(n unwellNode) {
	isFull := len(u.nodes) == maxUnwellNodeSeries
	switch {
	case isFull && n.isAtRisk():
		u.omittedAtRisk++
	case isFull:
		u.omittedOthers++
	default:
		scopes := slices.SortedFunc(maps.Keys(n.leaseEnds), scope.Scope.Compare)
		for _, s := range scopes[min(len(scopes), maxScopesPerNode):] {
			delete(n.leaseEnds, s)
			u.omittedScopes++
		}
		u.nodes = append(u.nodes, n)
	}
}

// newUnwellNodeCollector exports the result of the latest run, so a scrape costs nothing for a healthy node.
func newUnwellNodeCollector(latest func() unwellNodes) prometheus.CollectorFunc {
	leases := newDesc("forgeyard_unwell_node_leases", "Leases of a node that is not well. `condition` is its health.", "node", "tenants", "condition")
	since := newDesc("forgeyard_unwell_node_uncertain_since_timestamp_seconds", "When an `uncertain` or `silent` node became uncertain.", "node", "tenants")
	sessionEnd := newDesc("forgeyard_unwell_node_session_end_timestamp_seconds", "When the session of a node that is not well expires. Its jobs without a grace are lost by then.", "node", "tenants")
	leaseEnd := newDesc("forgeyard_unwell_node_lease_end_timestamp_seconds", "When the lease of a node that is not well ends, with the grace. Under the policy `free`, another job can get the scope earlier.", "node", "tenants", "scope")
	omitted := newDesc("forgeyard_unwell_omitted", "What the metrics of unwell nodes leave out: `nodes-at-risk`, `other-nodes`, and `scopes` of the nodes that are listed.", "what")
	outageEnd := newDesc("forgeyard_shared_outage_end_timestamp_seconds", "When the latest outage ended that most nodes have shared. It is 0 without one in the last hour.")
	return func(out chan<- prometheus.Metric) {
		set := func(d *prometheus.Desc, value int64, labels ...string) {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), labels...)
		}
		found := latest()
		set(omitted, int64(found.omittedAtRisk), "nodes-at-risk")
		set(omitted, int64(found.omittedOthers), "other-nodes")
		set(omitted, int64(found.omittedScopes), "scopes")
		set(outageEnd, max(found.lastOutageEnd.Unix(), 0))
		for _, n := range found.nodes {
			set(leases, int64(n.leases), n.name, n.tenants, string(n.condition))
			if !n.uncertainSince.IsZero() {
				set(since, n.uncertainSince.Unix(), n.name, n.tenants)
				set(sessionEnd, n.sessionEnd.Unix(), n.name, n.tenants)
			}
			for s, end := range n.leaseEnds {
				set(leaseEnd, end.Unix(), n.name, n.tenants, s.String())
			}
		}
	}
}
