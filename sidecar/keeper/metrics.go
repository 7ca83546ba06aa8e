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
	unknown     prometheus.Counter
	diskErrors  prometheus.Counter
	conflicts   prometheus.Counter
	accounts    *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer) metrics {
	m := metrics{
		beats: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_heartbeats_total", Help: "Heartbeats by result: renewed, refused or failed.",
		}, []string{"result"}),
		transitions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_hold_transitions_total", Help: "Changes of state of holds.",
		}, []string{"from", "to"}),
		lost: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_holds_lost_total", Help: "Holds lost, by reason.",
		}, []string{"reason"}),
		unknown: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_unknown_effects_total", Help: "Effects whose outcome was unknown when their lease ended.",
		}),
		diskErrors: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_cache_write_errors_total", Help: "Durable writes of the cache that went wrong.",
		}),
		conflicts: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_registration_waits_total", Help: "Registrations that had to wait: another process has the node's session.",
		}),
	}
	m.accounts = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "forgeyard_sidecar_accounts_total", Help: "Accounts of leases that ended without their receipt: settled, unknown (effects are left) or refused.",
	}, []string{"result"})
	reg.MustRegister(m.beats, m.transitions, m.lost, m.unknown, m.diskErrors, m.conflicts, m.accounts)
	return m
}

func (m *metrics) count(r *node.Report) {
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

// registerGauges shows the last status. Its age is by the clock of the scrape, so it grows when the
// loop is dead, too.
func (k *Keeper) registerGauges() {
	owed := func(journal string, count func(*node.Status) int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "forgeyard_sidecar_owed_leases", Help: "Ended leases of this node that keep their scopes blocked, by whether its journal can account for them.",
			ConstLabels: prometheus.Labels{"journal": journal},
		}, func() float64 { return float64(count(k.status.Load())) })
	}
	k.cfg.Registerer.MustRegister(
		owed("covers", func(s *node.Status) int { return s.Owed - s.Uncovered }),
		owed("does-not-cover", func(s *node.Status) int { return s.Uncovered }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "forgeyard_sidecar_holds", Help: "Holds that this sidecar knows, lost ones that are still remembered included.",
		}, func() float64 { return float64(k.status.Load().Holds) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "forgeyard_sidecar_confirmed_seconds_ago", Help: "Seconds since the request was sent that last confirmed the session; -1: never.",
		}, func() float64 {
			if ago := k.Status().ConfirmedAgo; ago >= 0 {
				return ago.Seconds()
			}
			return -1
		}),
	)
}
