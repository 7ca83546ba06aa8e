package renewals

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

const (
	// window is how many renewals count as recent: a minute with the default interval.
	window = 20
	// clockTolerance is the longest round trip that measures the clock, and the least change of the
	// result that is reported.
	clockTolerance = 500 * time.Millisecond
	// urgentClockChange is reported at once, because the authority may reject the commands of the node now.
	urgentClockChange = time.Minute
)

// Delivery is what a heartbeat carries. Report is nil if there is nothing new.
type Delivery struct {
	Report *nodehealth.Report

	at            boottime.Instant
	urgentChanges uint64
	samples       int
}

// Renewal is a heartbeat that the authority has confirmed.
type Renewal struct {
	Carried          Delivery
	SentAt, Answered boottime.Instant
	Wall             time.Time        // of this machine, at Answered
	StoreTime        time.Time        // in the response; zero: the authority sends none
	Generation       epoch.Generation // in the response
}

// Renewed takes a confirmed heartbeat. Its delay counts from when it was due, so that it includes
// failed attempts. An uncertain period does not count as a delay too, nor does a failover.
func (m *Monitor) Renewed(r Renewal) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.Carried.Report != nil {
		m.reported = r.Carried
	}
	trip := r.Answered.Sub(r.SentAt)
	delay := trip
	if m.due != 0 {
		delay = max(delay, r.Answered.Sub(m.due))
	}
	m.due = r.SentAt.Add(m.cfg.Budget.Interval)
	if raised := m.recordGeneration(r.Generation); m.open == nil && !raised {
		m.samples = append(m.samples[max(len(m.samples)+1-window, 0):], delay)
		m.delays.Observe(delay.Seconds())
	}
	if !r.StoreTime.IsZero() && trip <= clockTolerance {
		ahead := r.Wall.Add(-trip / 2).Sub(r.StoreTime)
		if m.ahead != nil && (ahead-*m.ahead).Abs() >= urgentClockChange {
			m.urgentChanges++
		}
		m.ahead = &ahead
	}
}

// Pending returns what the next heartbeat has to carry.
func (m *Monitor) Pending(now boottime.Instant) Delivery {
	if m == nil {
		return Delivery{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.samples) == 0 {
		return Delivery{}
	}
	sorted := slices.Sorted(slices.Values(m.samples))
	renewal := nodehealth.Renewal{Usual: sorted[(len(sorted)-1)/2], Slowest: sorted[len(sorted)-1]}
	m.noteDiskChange(now)
	if !m.isReportDue(renewal, now) {
		return Delivery{}
	}
	r := &nodehealth.Report{
		Place:          m.cfg.Place,
		Host:           m.cfg.Host,
		Observed:       now.Sub(m.started),
		UncertainAfter: m.cfg.Budget.UncertainAfter,
		Renewal:        renewal,
		ClockAhead:     m.ahead,
		MissingPorts:   m.missingPorts,
		DiskFull:       m.disk.isFull(now),
		DiskFailing:    m.disk.isFailing(now),
	}
	if m.jobError != "" {
		r.JobError = m.jobError
		r.JobErrorAgo = now.Sub(m.jobErrorAt)
	}
	if m.cfg.RestartCause != "" {
		r.RestartCause = m.cfg.RestartCause
		r.Process = int64(m.started)
	}
	for _, p := range m.past {
		r.Uncertain = append(r.Uncertain, nodehealth.Past{Ago: now.Sub(p.start), Lasted: p.end.Sub(p.start), Cause: p.cause, Lost: p.lost})
	}
	return Delivery{Report: r, at: now, urgentChanges: m.urgentChanges, samples: len(m.samples)}
}

// isReportDue reports whether the last report is so outdated that a new one is worth a write.
func (m *Monitor) isReportDue(is nodehealth.Renewal, now boottime.Instant) bool {
	last, limit := m.reported, m.cfg.Budget.UncertainAfter
	if last.urgentChanges != m.urgentChanges || (last.samples < window && len(m.samples) == window) {
		return true
	}
	was := last.Report.Renewal
	if is.Slow(limit) && !was.Slow(limit) {
		return true
	}
	if now.Sub(last.at) < window*m.cfg.Budget.Interval {
		return false
	}
	told := last.Report.ClockAhead
	clock := m.ahead != nil && (told == nil || (*m.ahead-*told).Abs() >= clockTolerance)
	return clock || is.Slow(limit) != was.Slow(limit) || differSignificantly(is.Usual, was.Usual, limit/90) || differSignificantly(is.Slowest, was.Slowest, limit/9)
}

// differSignificantly reports whether one is twice the other, and they are at least least apart.
func differSignificantly(a, b, least time.Duration) bool {
	return (a - b).Abs() >= max(min(a, b), least)
}
