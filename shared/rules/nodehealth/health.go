package nodehealth

import (
	"slices"
	"strings"
	"time"
)

// Health is what the authority stores of the reports of a node. The zero value is a node that has
// never reported.
type Health struct {
	ReportedAt     time.Time      `json:"reported_at"`
	Place          string         `json:"place,omitempty"`
	Host           string         `json:"host,omitempty"`
	Address        string         `json:"address,omitempty"`
	UncertainAfter time.Duration  `json:"uncertain_after"`
	Renewal        Renewal        `json:"renewal"`
	ClockAhead     *time.Duration `json:"clock_ahead,omitempty"` // of the store's clock; negative: behind; nil: not measured
	Uncertain      []Period       `json:"uncertain,omitempty"`   // oldest first
	DiskFull       bool           `json:"disk_full,omitempty"`
	MissingPorts   []string       `json:"missing_ports,omitempty"`
	DiskFailing    bool           `json:"disk_failing,omitempty"`
	Restarts       []Restart      `json:"restarts,omitempty"`         // oldest first
	MaxClockBehind time.Duration  `json:"max_clock_behind,omitempty"` // as in Report
	JobError       string         `json:"job_error,omitempty"`        // as in Report
	JobErrorAt     time.Time      `json:"job_error_at,omitzero"`
	Conflict       Conflict       `json:"conflict,omitzero"`
}

// Period is a time in which a sidecar could not rely on its session, and let no new call leave.
type Period struct {
	Start  time.Time     `json:"start"` // by the store's clock
	Lasted time.Duration `json:"lasted"`
	Cause  Cause         `json:"cause"`
	Lost   bool          `json:"lost,omitempty"` // it lasted past the hard deadline, which ends the leases that have no grace
}

// End returns when the node was certain again.
func (p Period) End() time.Time { return p.Start.Add(p.Lasted) }

// isClockStep reports whether only the wall clock was set, and the next heartbeat has confirmed the session at once.
// Two such steps are usual: one breaks a clock, and one repairs it.
func (p Period) isClockStep() bool { return p.Cause == ClockEvent && p.Lasted < time.Second }

// maxReportReordering is how much older than the stored report another one can be that two replicas wrote
// in the wrong order. A larger difference means that the store's clock was set back.
const maxReportReordering = time.Minute

// Merge returns h after a report that arrived at the given time. It drops what is invalid.
func (h Health) Merge(r Report, at time.Time) Health {
	if r.IsConflict() {
		h.Conflict = mergeConflict(h.Conflict, r.Conflict, at)
		return h
	}
	if late := h.ReportedAt.Sub(at); late > 0 && late < maxReportReordering {
		return h
	}
	next := Health{
		ReportedAt:     at,
		UncertainAfter: max(r.UncertainAfter, 0),
		ClockAhead:     r.ClockAhead,
		MaxClockBehind: r.MaxClockBehind,
		Conflict:       h.Conflict,
		Address:        r.Address,
		DiskFull:       r.DiskFull,
		DiskFailing:    r.DiskFailing,
		Renewal:        Renewal{Usual: max(r.Renewal.Usual, 0), Slowest: max(r.Renewal.Slowest, r.Renewal.Usual, 0)},
	}
	if CheckPlace(r.Place) == nil {
		next.Place = r.Place
	}
	if len(r.Host) <= 64 && hostPattern.MatchString(r.Host) {
		next.Host = r.Host
	}
	if r.JobError != "" {
		next.JobError = cleanJobError(r.JobError)
		next.JobErrorAt = at.Add(-max(r.JobErrorAgo, 0))
	}
	for _, path := range r.MissingPorts {
		isStorable := len(path) <= maxPortLength && !strings.ContainsRune(path, 0)
		if isStorable && len(next.MissingPorts) < MaxMissingPorts {
			next.MissingPorts = append(next.MissingPorts, path)
		}
	}
	started := at.Add(-max(r.Observed, 0))
	for _, p := range h.Uncertain {
		if p.End().Before(started) { // of a former process
			next.Uncertain = append(next.Uncertain, p)
		}
	}
	for _, p := range r.Uncertain {
		if p.Lasted >= 0 && p.Lasted <= p.Ago && p.Ago <= r.Observed {
			next.Uncertain = append(next.Uncertain, Period{Start: at.Add(-p.Ago), Lasted: p.Lasted, Cause: p.Cause.knownOrOther(), Lost: p.Lost})
		}
	}
	slices.SortStableFunc(next.Uncertain, func(a, b Period) int { return a.Start.Compare(b.Start) })
	next.Uncertain = recentPeriods(next.Uncertain, at)
	next.Restarts = listRestartsWithin(mergeRestart(h.Restarts, r, started), restartRetention, at)
	return next
}

func (c Cause) knownOrOther() Cause {
	switch c {
	case StoodStill, Unreachable, SlowDisk, ClockEvent, Failover:
		return c
	}
	return OtherCause
}

// recentPeriods returns the latest periods that ended within the Window, in a new slice.
func recentPeriods(periods []Period, now time.Time) []Period {
	var out []Period
	for _, p := range periods {
		if now.Sub(p.End()) <= Window {
			out = append(out, p)
		}
	}
	return out[max(len(out)-MaxPeriods, 0):]
}
