package keeper

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

type metrics struct {
	beats       *prometheus.CounterVec
	transitions *prometheus.CounterVec
	lost        *prometheus.CounterVec
	holds       prometheus.Gauge
	unknown     prometheus.Counter
	diskErrors  prometheus.Counter
	conflicts   prometheus.Counter
	accounts    *prometheus.CounterVec
	covered     prometheus.Gauge
	uncovered   prometheus.Gauge
}

func newMetrics(reg prometheus.Registerer) metrics {
	m := metrics{
		beats: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_heartbeats_total",
			Help: "Heartbeats: `renewed`, `refused` or `failed`.",
		}, []string{"result"}),
		transitions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_hold_transitions_total",
			Help: "Changes of the state of a hold.",
		}, []string{"from", "to"}),
		lost: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_holds_lost_total",
			Help: "Lost holds.",
		}, []string{"reason"}),
		holds: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "forgeyard_sidecar_holds",
			Help: "Holds, including lost ones that are still retained.",
		}),
		unknown: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_unknown_effects_total",
			Help: "Effects whose outcome was unknown when their lease ended.",
		}),
		diskErrors: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_cache_write_errors_total",
			Help: "Failed writes of the cache.",
		}),
		conflicts: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_registration_waits_total",
			Help: "Registrations that waited for another process of the node.",
		}),
	}
	m.accounts = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "forgeyard_sidecar_accounts_total",
		Help: "Reports about ended leases whose scopes wait for this node: `settled`, `unknown` or `refused`.",
	}, []string{"result"})
	owed := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "forgeyard_sidecar_owed_leases",
		Help: "Ended leases whose scopes are blocked until this node reports on them, by whether its journal has their writes.",
	}, []string{"journal"})
	reg.MustRegister(m.beats, m.transitions, m.lost, m.holds, m.unknown, m.diskErrors, m.conflicts, m.accounts, owed)
	m.covered, m.uncovered = owed.WithLabelValues("covers"), owed.WithLabelValues("does-not-cover")
	m.initSeriesAtZero()
	return m
}

// initSeriesAtZero makes the counters begin at 0. A query for the rise of a series misses the event that
// creates it, and on a short-lived sidecar every loss is the first.
func (m *metrics) initSeriesAtZero() {
	for _, result := range []string{"renewed", "refused", "failed"} {
		m.beats.WithLabelValues(result)
	}
	for _, result := range []string{"settled", "unknown", "refused"} {
		m.accounts.WithLabelValues(result)
	}
	for _, reason := range []ownership.Reason{ownership.Expired, ownership.Superseded, ownership.Revoked, ownership.Moved, ownership.SiteUnconfirmed} {
		m.lost.WithLabelValues(string(reason))
	}
	states := []ownership.State{
		ownership.Unowned, ownership.Acquiring, ownership.Waiting, ownership.Owned,
		ownership.Uncertain, ownership.Reconciling, ownership.Releasing, ownership.Lost,
	}
	for _, from := range states {
		for _, to := range states {
			m.transitions.WithLabelValues(string(from), string(to))
		}
	}
}

func (m *metrics) countReport(r *node.Report) {
	switch r.What {
	case node.HoldChanged:
		m.transitions.WithLabelValues(string(r.From), string(r.Term.State)).Inc()
		if r.Term.State == ownership.Lost {
			m.lost.WithLabelValues(string(r.Term.Reason)).Inc()
		}
	case node.LeftUnknown:
		m.unknown.Add(float64(r.Count))
	case node.HeartbeatRenewed:
		m.beats.WithLabelValues("renewed").Inc()
	case node.HeartbeatRefused:
		m.beats.WithLabelValues("refused").Inc()
	case node.HeartbeatFailed:
		m.beats.WithLabelValues("failed").Inc()
	case node.AccountSettled:
		m.accounts.WithLabelValues("settled").Inc()
	case node.AccountUnknown:
		m.accounts.WithLabelValues("unknown").Inc()
	case node.AccountRefused:
		m.accounts.WithLabelValues("refused").Inc()
	}
}

func (m *metrics) updateGauges(s *node.Status) {
	m.holds.Set(float64(s.Holds))
	m.covered.Set(float64(s.Owed - s.Uncovered))
	m.uncovered.Set(float64(s.Uncovered))
}

// registerConfirmedAgeGauge exports the time since the last confirmation. It is computed at each
// scrape, so it also grows when the loop is dead.
func (k *Keeper) registerConfirmedAgeGauge() {
	k.cfg.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "forgeyard_sidecar_confirmed_seconds_ago",
		Help: "Age of the last confirmed heartbeat, or -1 before the first.",
	}, func() float64 {
		if ago := k.Status().ConfirmedAgo; ago >= 0 {
			return ago.Seconds()
		}
		return -1
	}))
}
