package doctor

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// gauges describe the whole authority, so every replica has the same values. Each run sets them.
// They keep their values while the store does not respond.
type gauges struct {
	waiting, oldest, leases, nodes *prometheus.GaugeVec
}

func newGauges(d *Doctor) gauges {
	f := promauto.With(d.core.Metrics)
	for i, c := range allChecks() {
		result := func() Result { return d.buildResult(c, d.currentRun().verdicts[i], unrestrictedReader()) }
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "forgeyard_doctor_severity",
			Help:        "Result of a health check: 0 ok, 1 warning, 2 could not run, 3 critical.",
			ConstLabels: prometheus.Labels{"check": c.id},
		}, func() float64 { return float64(result().Severity) })
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "forgeyard_doctor_findings",
			Help:        "Problems that a health check has found.",
			ConstLabels: prometheus.Labels{"check": c.id},
		}, func() float64 { r := result(); return float64(len(r.Findings) + r.More) })
	}
	g := gauges{
		waiting: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "concurrency_requests_waiting",
			Help: "Requests in the queues.",
		}, []string{"scope_kind"}),
		oldest: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "concurrency_oldest_wait_seconds",
			Help: "Wait time of the oldest queued request that is no standby, or 0.",
		}, []string{"scope_kind"}),
		leases: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "concurrency_leases",
			Help: "Leases that have not ended.",
		}, []string{"scope_kind"}),
		nodes: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "forgeyard_nodes",
			Help: "Nodes whose session has not ended: `alive` or `expired`.",
		}, []string{"state"}),
	}
	g.updateFromFacts(&facts{})
	return g
}

func (g gauges) updateFromFacts(f *facts) {
	if f.recordsErr != nil {
		return
	}
	waiting := map[scope.Kind]int{}
	leases := map[scope.Kind]int{}
	oldest := map[scope.Kind]time.Duration{}
	for _, w := range f.Waiters {
		kind := w.ScopeRequests[0].Scope.Kind()
		waiting[kind]++
		if !operator.IsStandby(&w, f.Held[w.ScopeRequests[0].Scope]) {
			oldest[kind] = max(oldest[kind], f.Now.Sub(w.EnqueuedAt))
		}
	}
	for _, l := range f.Leases {
		leases[l.Scope.Kind()]++
	}
	for _, kind := range scope.Kinds() {
		g.waiting.WithLabelValues(string(kind)).Set(float64(waiting[kind]))
		g.oldest.WithLabelValues(string(kind)).Set(oldest[kind].Seconds())
		g.leases.WithLabelValues(string(kind)).Set(float64(leases[kind]))
	}
	var alive, expired float64
	for _, s := range f.Sessions {
		if f.rules.Alive(s) {
			alive++
		} else if s.End == lease.SessionOpen {
			expired++
		}
	}
	g.nodes.WithLabelValues("alive").Set(alive)
	g.nodes.WithLabelValues("expired").Set(expired)
}

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

// maxBlockedScopeSeries bounds the series, because a data loss can block every scope.
const maxBlockedScopeSeries = 100

// blockedScopeGauge has one series for each scope that is blocked or quarantined, unless a reset hook takes it.
type blockedScopeGauge struct {
	vec    *prometheus.GaugeVec
	series map[[2]string]bool // the labels that were set last
}

func newBlockedScopeGauge(reg prometheus.Registerer) *blockedScopeGauge {
	return &blockedScopeGauge{vec: promauto.With(reg).NewGaugeVec(prometheus.GaugeOpts{
		Name: "concurrency_blocked_scope",
		Help: "1 for each scope that is `blocked` or `quarantined`: at most 100, those with the longest queues, and devices last. " +
			"It omits scopes that are blocked only by a takeover or that reopen by themselves, and devices that wait for their reset hook.",
	}, []string{"scope", "state"})}
}

// updateFromFacts does not reset the gauge, so a scrape never misses a scope that stays blocked.
func (g *blockedScopeGauge) updateFromFacts(f *facts) {
	if f.recordsErr != nil {
		return
	}
	var closed []lease.Record
	for s, c := range f.judgeClosedScopes() {
		needsOperator := c.Cause != operator.CauseResetting && !f.reopensByItself(c)
		if needsOperator && f.rules.CheckOwnedHere(s) == nil {
			closed = append(closed, c.Record)
		}
	}
	slices.SortFunc(closed, compareBlockUrgency)
	next := map[[2]string]bool{}
	for _, r := range closed[:min(len(closed), maxBlockedScopeSeries)] {
		next[[2]string{r.Scope.String(), strings.TrimSuffix(string(r.State), "-for-reconciliation")}] = true
	}
	for labels := range g.series {
		if !next[labels] {
			g.vec.DeleteLabelValues(labels[:]...)
		}
	}
	for labels := range next {
		g.vec.WithLabelValues(labels[:]...).Set(1)
	}
	g.series = next
}

// compareBlockUrgency puts devices last, so that a broken lab never displaces a scope whose alert pages.
func compareBlockUrgency(a, b lease.Record) int {
	isDeviceA, isDeviceB := a.Scope.Kind() == scope.Device, b.Scope.Kind() == scope.Device
	switch {
	case isDeviceA == isDeviceB:
		return cmp.Or(cmp.Compare(b.Queued, a.Queued), a.Scope.Compare(b.Scope))
	case isDeviceA:
		return 1
	}
	return -1
}
