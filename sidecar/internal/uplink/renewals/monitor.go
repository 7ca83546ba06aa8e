package renewals

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

type Config struct {
	Place, Host string
	Budget      lease.Budget
	Log         *zap.Logger
	Metrics     prometheus.Registerer // nil: none is exported

	RestartCause nodehealth.RestartCause // empty: the previous process has stopped cleanly
}

// Monitor observes the renewals of one process. It is safe for concurrent use. The methods of a
// nil Monitor do nothing.
type Monitor struct {
	cfg     Config
	started boottime.Instant
	delays  prometheus.Histogram
	periods *prometheus.CounterVec

	mu    sync.Mutex
	trust node.Trust
	lost  localDelays
	// open is nil if the session is certain, or was never confirmed.
	open *uncertainPeriod
	// past has the latest periods, the oldest first.
	past    []uncertainPeriod
	samples []time.Duration
	// due is the time of the next heartbeat. It is zero if that is unknown.
	due          boottime.Instant
	ahead        *time.Duration
	disk         diskState
	missingPorts []string
	// jobError says why the last confined job could not start. It is empty if that one has started.
	jobError   string
	jobErrorAt boottime.Instant
	// reported is the last delivery that got a response.
	reported Delivery
	// urgentChanges counts the changes that must be reported at once.
	urgentChanges uint64
	// generation is that of the last confirmed heartbeat.
	generation epoch.Generation
	// failedOver is true if that heartbeat has raised the generation, and the node has not taken its response yet.
	failedOver bool
}

// uncertainPeriod is a time in which the session was uncertain.
type uncertainPeriod struct {
	start, end  boottime.Instant
	cause       nodehealth.Cause
	lost        bool
	provisional bool // the next heartbeat tells whether the cause was a failover; the metric waits for that
}

// New returns the Monitor of a process that starts now.
func New(cfg Config, now boottime.Instant) *Monitor {
	metrics := promauto.With(cfg.Metrics)
	m := &Monitor{
		cfg:           cfg,
		started:       now,
		trust:         node.Trust{Doubt: ownership.Restarted},
		urgentChanges: 1,
		delays: metrics.NewHistogram(prometheus.HistogramOpts{
			Name:    "forgeyard_sidecar_renewal_delay_seconds",
			Help:    "Time from when a renewal was due to its confirmation.",
			Buckets: []float64{.005, .025, .1, .25, .5, 1, 3, 6},
		}),
		periods: metrics.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sidecar_uncertain_periods_total",
			Help: "Periods in which the session was uncertain, when they end.",
		}, []string{"cause"}),
	}
	// An alert on the rise of a series misses the first event unless the series begins at 0.
	for _, cause := range []nodehealth.Cause{nodehealth.StoodStill, nodehealth.Unreachable, nodehealth.SlowDisk, nodehealth.ClockEvent, nodehealth.Failover} {
		m.periods.WithLabelValues(string(cause))
	}
	return m
}

// Trusted takes each new trust of the node. ended says that the session has ended with it.
func (m *Monitor) Trusted(next node.Trust, ended bool, now boottime.Instant) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	before, certain := m.trust, next.Doubt == ownership.NoReason
	overdue := !now.Before(before.UncertainAt)
	if before.Doubt == ownership.NoReason && (overdue || !certain && !ended) {
		m.open = &uncertainPeriod{start: min(before.UncertainAt, now), cause: causeOf(next.Doubt)}
	}
	if m.open != nil && before.Deadline != 0 && !now.Before(before.Deadline) {
		m.open.lost = true
	}
	if m.open != nil && certain {
		m.endUncertainPeriod(now)
	}
	m.trust = next
	if certain {
		m.failedOver = false
		m.lost = localDelays{due: next.UncertainAt.Add(m.cfg.Budget.Interval - m.cfg.Budget.UncertainAfter)}
	}
}

func (m *Monitor) endUncertainPeriod(now boottime.Instant) {
	p := *m.open
	p.end = now
	if p.cause == "" {
		p.cause = m.lost.likelyCause(now)
	}
	if p.cause == nodehealth.Unreachable && m.failedOver {
		p.cause = nodehealth.Failover
	}
	p.provisional = p.cause == nodehealth.Unreachable
	if !p.provisional {
		m.periods.WithLabelValues(string(p.cause)).Inc()
	}
	m.past = append(m.past[max(len(m.past)+1-nodehealth.MaxPeriods, 0):], p)
	m.open, m.due = nil, 0
	m.urgentChanges++
	m.cfg.Log.Warn("the session was uncertain, and is confirmed again", zap.Duration("lasted", p.end.Sub(p.start)),
		zap.String("cause", string(p.cause)), zap.Bool("past_hard_deadline", p.lost))
}

// SetMissingPorts takes the sorted ports of devices that this node does not see. The next heartbeat reports a change.
func (m *Monitor) SetMissingPorts(paths []string) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(m.missingPorts, paths) {
		m.missingPorts = paths
		m.urgentChanges++
	}
}

// SetJobError takes the error of a confined job that could not start, or "" for one that has started. The next
// heartbeat reports it.
func (m *Monitor) SetJobError(text string, now boottime.Instant) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if text != "" || m.jobError != "" {
		m.urgentChanges++
	}
	m.jobError = text
	m.jobErrorAt = now
}

// JobError returns the text of the last SetJobError.
func (m *Monitor) JobError() string {
	if m == nil {
		return ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.jobError
}

// Connected says that the sidecar has registered. The replica may not have the last report.
func (m *Monitor) Connected() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.urgentChanges++
	m.due = 0 // The wait for a replica that has stopped responding does not make this node slow.
}
