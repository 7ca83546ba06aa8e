package coordinator

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
)

func newKeepCounter(f promauto.Factory) *prometheus.CounterVec {
	return f.NewCounterVec(prometheus.CounterOpts{
		Name: "concurrency_keeps_total", Help: "Keeps of pipelines that were made or not made, and those that have ended, by the reason.",
	}, []string{"scope_kind", "result"})
}

// recordKeeps counts and logs the releases that asked for a keep, and counts the keeps that have ended.
func (c *Core) recordKeeps(ev decide.Events) {
	for _, each := range ev.Answers {
		s, a := each.Action.Scope, &each.Result.Answer
		switch {
		case a.Code != lease.Done || each.Action.Verb != decide.VerbRelease && each.Action.Verb != decide.VerbCleaned:
		case a.Reason == lease.NotKept:
			c.metrics.keeps.WithLabelValues(string(s.Kind()), "not-made").Inc()
			c.cfg.Log.Warn("scope not kept", zap.Stringer("scope", s), zap.String("lineage", a.Lease.Lineage), zap.String("reason", a.Detail))
		case a.Holder != nil:
			c.metrics.keeps.WithLabelValues(string(s.Kind()), "made").Inc()
			c.cfg.Log.Info("scope kept", zap.Stringer("scope", s), zap.String("lineage", a.Lease.Lineage), zap.Time("until", a.Holder.Until))
		}
	}
	for i := range ev.Ended {
		if l := &ev.Ended[i]; l.IsKeep() {
			c.metrics.keeps.WithLabelValues(string(l.Scope.Kind()), string(l.EndReason)).Inc()
		}
	}
}
