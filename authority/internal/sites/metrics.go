package sites

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	events    *prometheus.CounterVec
	questions *prometheus.CounterVec
	ignored   prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	with := promauto.With(r)
	return &metrics{
		events: with.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_site_events_total", Help: "Changes of sites and domains, by the action of their audit line.",
		}, []string{"action"}),
		questions: with.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_site_questions_total", Help: "Questions to other sites, by result.",
		}, []string{"result"}),
		ignored: with.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_site_answers_ignored_total", Help: "Answers of other sites to a question that was not open any more.",
		}),
	}
}
