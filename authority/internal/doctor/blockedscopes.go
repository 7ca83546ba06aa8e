package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/forgeyard/concurrency/shared/lease"
)

// maxBlockedScopeSeries bounds the series, because a data loss can block every scope.
const maxBlockedScopeSeries = 100

// blockedScopeGauge has one series for each scope that is blocked or quarantined, unless a reset hook takes it.
type blockedScopeGauge struct {
	vec    *prometheus.GaugeVec
	series map[[2]string]bool // the labels that were set last
}

func newBlockedScopeGauge(reg prometheus.Registerer) *blockedScopeGauge {
	return &blockedScopeGauge{vec: promauto.With(reg).NewGaugeVec(prometheus.GaugeOpts{
		Name: "concurrency_blocked_scope", Help: "1 for each scope that is blocked or quarantined; at most 100, those with the longest queues.",
	}, []string{"scope", "state"})}
}

// updateFromFacts does not reset the gauge, so a scrape never misses a scope that stays blocked.
func (g *blockedScopeGauge) updateFromFacts(f *facts) {
	if f.recordsErr != nil {
		return
	}
	var closed []lease.Record
	for _, r := range f.Scopes {
		if r.State != lease.Open && f.rules.Elsewhere(r.Scope) == nil && !f.isLeftToHook(r) {
			closed = append(closed, r)
		}
	}
	slices.SortFunc(closed, func(a, b lease.Record) int { return cmp.Or(cmp.Compare(b.Queued, a.Queued), a.Scope.Compare(b.Scope)) })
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
