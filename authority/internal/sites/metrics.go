package sites

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/forgeyard/concurrency/shared/rules/domain"
)

type metrics struct {
	events    *prometheus.CounterVec
	questions *prometheus.CounterVec
	ignored   prometheus.Counter
}

func newMetrics(s *Service) *metrics {
	with := promauto.With(s.replica.Metrics)
	m := &metrics{
		events: with.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_site_events_total",
			Help: "Changes by the action of their audit line, such as `site-came-back`, `handed-over`, `taken-over`, `domain-lost` or `domain-tied`.",
		}, []string{"action"}),
		questions: with.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_site_questions_total",
			Help: "Ownership queries from this replica to other sites: `answered` or `failed`.",
		}, []string{"result"}),
		ignored: with.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_site_answers_ignored_total",
			Help: "Responses of other sites to a query that was no longer pending.",
		}),
	}
	// An alert on the rise of a series misses the first event unless the series begins at 0.
	actions := []domain.Action{
		domain.SiteAdded, domain.SiteJoined, domain.SiteRemoved, domain.CameBack, domain.PutBack, domain.Made, domain.Confirmed,
		domain.GivenUp, domain.Gained, domain.Lost, domain.Tied, domain.Defended, domain.Opened, domain.StandbyNamed,
		domain.StandbyDismissed, domain.StandbyLetGo, domain.HandoverBegun, domain.HandoverCancelled, domain.HandedOver, domain.TakenOver,
	}
	for _, a := range actions {
		m.events.WithLabelValues(string(a))
	}
	m.questions.WithLabelValues("answered")
	m.questions.WithLabelValues("failed")
	if s.replica.Metrics != nil {
		s.replica.Metrics.MustRegister(newGauges(s))
	}
	return m
}

// gauges show what the replica has read last, so a scrape reads no store. An authority without other
// sites has only the first one.
type gauges struct {
	service                                   *Service
	serves, in, starts, domains, heard, share *prometheus.Desc
}

var _ prometheus.Collector = gauges{}

func newGauges(s *Service) gauges {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return gauges{
		service: s,
		serves: desc("forgeyard_site_serves_nodes",
			"0 while this replica renews no session, because its site has not confirmed which domains it owns."),
		in:     desc("forgeyard_site_replica_in", "1 while this replica knows that its site has not been down."),
		starts: desc("forgeyard_site_starts", "Restarts of the site, as its database counts them."),
		domains: desc("forgeyard_site_domains", "Domains of this site: `ok`, `unconfirmed` (it waits for a response), `pausing` and `unseen` (after a takeover), `handing-over` or `letting-go`. "+
			"Of other sites: `elsewhere`, `unfetched` or `arriving`.", "condition"),
		heard: desc("forgeyard_site_heard_seconds_ago", "Age of the last message of another site, or -1 before the first. Up to 20 is normal.", "peer"),
		share: desc("forgeyard_site_shared_domains", "Domains that one site owns, with the other as standby. At 0, neither needs the other.", "peer"),
	}
}

// Describe implements prometheus.Collector.
func (g gauges) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{g.serves, g.in, g.starts, g.domains, g.heard, g.share} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (g gauges) Collect(out chan<- prometheus.Metric) {
	set := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	s := g.service
	set(g.serves, oneIf(s.replica.Engine.CheckRenewalsAllowed() == nil))
	r := s.cache.Last()
	if !r.State.InUse() {
		return
	}
	set(g.in, oneIf(s.cache.Presence().In(s.replica.Clock.Boot())))
	set(g.starts, float64(r.State.Starts))
	counts := map[Condition]float64{}
	for _, row := range r.State.Rows {
		counts[s.describeDomain(r, row).Condition]++
	}
	for _, c := range Conditions() {
		set(g.domains, counts[c], string(c))
	}
	for _, name := range r.State.PeerNames() {
		ago := -1.0
		if at, ok := r.Heard[name]; ok {
			ago = max(r.Now.Sub(at), 0).Seconds()
		}
		set(g.heard, ago, name)
		set(g.share, float64(r.State.SharedWith(name)), name)
	}
}

func oneIf(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}
