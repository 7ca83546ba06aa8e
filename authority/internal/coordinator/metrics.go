package coordinator

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// metrics of ownership (DESIGN 8). Labels come from closed sets only.
type metrics struct {
	acquire    *prometheus.CounterVec
	contention *prometheus.CounterVec
	expired    *prometheus.CounterVec
	stale      *prometheus.CounterVec
	force      *prometheus.CounterVec
	reconcile  *prometheus.CounterVec

	keyConflicts prometheus.Counter
	keysLost     prometheus.Counter

	wait *prometheus.HistogramVec

	defects prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	f := promauto.With(r)
	vec := func(name, help string, labels ...string) *prometheus.CounterVec {
		return f.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	one := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &metrics{
		acquire:    vec("concurrency_lease_acquire_total", "Requests for a scope, by outcome.", "scope_kind", "result", "holder_kind"),
		contention: vec("concurrency_lease_contention_total", "Requests that found the scope held.", "scope_kind", "holder_kind"),
		expired:    vec("concurrency_lease_expired_total", "Leases ended because their session went silent.", "scope_kind", "holder_kind"),
		stale:      vec("concurrency_stale_fence_rejected_total", "Requests refused because they named an outdated lease or epoch.", "scope_kind", "result"),
		reconcile:  vec("concurrency_reconciliation_total", "Accounts of nodes and decisions of people about unclean ends, by kind and outcome.", "scope_kind", "result"),
		force:      vec("concurrency_force_release_total", "Force releases, by outcome.", "scope_kind", "result"),

		keyConflicts: one("idempotency_conflict_total", "Requests refused because their idempotency key was used for another one."),
		keysLost:     one("idempotency_unknown_total", "Executions with an unknown outcome, because their owner was lost."),

		wait: f.NewHistogramVec(prometheus.HistogramOpts{
			Name: "concurrency_wait_seconds", Help: "Time that requests waited in the queues, by result.",
			Buckets: []float64{.01, .1, 1, 5, 15, 60, 300, 900, 3600},
		}, []string{"scope_kind", "result", "holder_kind"}),

		defects: one("concurrency_rule_defects_total", "Changes refused by the consistency check of the authority. Above 0 is a defect."),
	}
}

func (m *metrics) count(commands []fold.Command, out fold.Outcome) {
	for i, r := range out.Results {
		if r.Defect != nil {
			m.defects.Inc()
		}
		if r.Key.Code == idempotency.Conflict {
			m.keyConflicts.Inc()
		}
		if !r.Replayed {
			m.command(commands[i].Action, r.Answer)
		}
	}
	m.keysLost.Add(float64(len(out.Lost)))
	for _, w := range out.Served {
		result := string(w.State)
		if w.Reason != lease.NoReason {
			result = string(w.Reason)
		}
		m.wait.WithLabelValues(string(w.Asks[0].Scope.Kind()), result, string(w.Holder.Kind)).Observe(waited(w).Seconds())
	}
	for _, l := range out.Ended {
		if l.EndReason == lease.Expired {
			m.expired.WithLabelValues(string(l.Scope.Kind()), string(l.Holder.Kind)).Inc()
		}
	}
}

func (m *metrics) command(a fold.Action, answer lease.Answer) {
	kind, result := string(a.Scope.Kind()), string(answer.Code)
	if answer.Reason != lease.NoReason {
		result += ":" + string(answer.Reason)
	}
	switch a.Verb {
	case fold.VerbAcquire:
		m.acquire.WithLabelValues(kind, result, string(a.Holder)).Inc()
		if answer.Code == lease.Busy {
			m.contention.WithLabelValues(kind, string(a.Holder)).Inc()
		}
	case fold.VerbClaim, fold.VerbRenew, fold.VerbRelease:
		if answer.Code == lease.Lost || answer.Code == lease.AlreadyEnded {
			m.stale.WithLabelValues(kind, result).Inc()
		}
	case fold.VerbForceRelease:
		m.force.WithLabelValues(kind, result).Inc()
		if answer.Reason == lease.WrongEpoch {
			m.stale.WithLabelValues(kind, result).Inc()
		}
	case fold.VerbAccount, fold.VerbRestoreLease, fold.VerbReconcile, fold.VerbResolve:
		m.reconcile.WithLabelValues(kind, string(a.Verb)+":"+result).Inc()
	case fold.VerbHandOn:
		m.acquire.WithLabelValues(kind, "hand-on:"+result, string(a.Holder)).Inc()
	case fold.VerbKeyBegin, fold.VerbKeyComplete, fold.VerbKeyInspect, fold.VerbKeyResolve:
	case fold.VerbCancel, fold.VerbLowerOrdinal, fold.VerbRegister, fold.VerbRevoke, fold.VerbClose, fold.VerbSettle:
	}
}
