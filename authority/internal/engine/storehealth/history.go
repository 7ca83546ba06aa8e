package storehealth

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

const (
	// mergeGap joins failures that follow each other closely. That bounds their number.
	mergeGap = 15 * time.Second
	// slowReportTTLs is for how many ttls a node can still report a slow renewal as recent.
	slowReportTTLs = 8
)

// History says when the store has failed or was slow on any replica, by the store's clock. It is immutable. The
// zero value excuses no node.
type History struct {
	failures []interval // the oldest first
	slowness interval   // the latest one; a failure counts too
	stall    interval   // the latest time in which this replica committed nothing, for whatever cause

	startedAt time.Time // of this replica

	// WithNodes sets these.
	nodes   int // that have a session
	outages []nodehealth.Outage
}

// WithStall returns h with the latest stall of this replica.
func (h History) WithStall(start, end time.Time) History {
	h.stall = interval{start: start, end: end}
	return h
}

// WithStart returns h with the time at which this replica began to serve.
func (h History) WithStart(at time.Time) History {
	h.startedAt = at
	return h
}

// interval has a zero end while it lasts.
type interval struct{ start, end time.Time }

func (i interval) isOpen() bool { return !i.start.IsZero() && i.end.IsZero() }

// covers reports whether at lies in the interval, or at most margin after it.
func (i interval) covers(at time.Time, margin time.Duration) bool {
	return !at.Before(i.start) && (i.isOpen() || at.Sub(i.end) <= margin)
}

// explainsUncertainty reports whether the interval covers the whole time. A node gets margin to renew after it.
func (i interval) explainsUncertainty(start, end time.Time, margin time.Duration) bool {
	return i.covers(start, margin) && i.covers(end, margin)
}

// RecordState returns h with the present state. failingSince is zero if the store does not fail.
func (h History) RecordState(now, failingSince time.Time, isSlow bool) History {
	isFailing := !failingSince.IsZero()
	isSlow = isSlow || isFailing
	if isSlow && !h.slowness.isOpen() {
		h.slowness = interval{start: now}
	} else if !isSlow && h.slowness.isOpen() {
		h.slowness.end = now
	}

	isOld := func(i interval) bool { return !i.isOpen() && now.Sub(i.end) > 2*nodehealth.Window }
	h.failures = slices.DeleteFunc(slices.Clone(h.failures), isOld)
	last := &interval{}
	if len(h.failures) > 0 {
		last = &h.failures[len(h.failures)-1]
	}
	continuesLast := last.isOpen() || failingSince.Sub(last.end) <= mergeGap
	switch {
	case isFailing && continuesLast:
		last.end = time.Time{}
	case isFailing:
		h.failures = append(h.failures, interval{start: failingSince})
	case last.isOpen():
		last.end = now
	}
	return h
}

// WithStatus returns h with a failure that is too new to be recorded. A replica without nodes notices that of
// the others first by its own renewals.
func (h History) WithStatus(now time.Time, s Status) History {
	isRenewalSlow := max(s.lastOwnRenewal, s.ownRenewalWait) >= tooSlow
	if !s.IsFailing() && !isRenewalSlow {
		return h
	}
	return h.RecordState(now, now.Add(-max(s.Lasted, mergeGap)), true)
}

// ExplainsSlowRenewals reports whether the durations that the node of s reports may be those of the store.
func (h History) ExplainsSlowRenewals(s lease.Session, now time.Time) bool {
	return h.slowness.isOpen() || now.Sub(h.slowness.end) <= slowReportTTLs*s.TTL
}

// explainsUncertainty reports whether one failure covers the whole time.
func (h History) explainsUncertainty(start, end time.Time, margin time.Duration) bool {
	return slices.ContainsFunc(h.failures, func(i interval) bool { return i.explainsUncertainty(start, end, margin) })
}

// AssessNode is nodehealth.Health.Assess, but does not hold against a node what the authority has caused.
func (h History) AssessNode(reported nodehealth.Health, s lease.Session, now time.Time) nodehealth.Status {
	own := reported
	own.Uncertain = slices.Clone(reported.Uncertain)
	var outages []nodehealth.Outage
	for i, p := range own.Uncertain {
		if p.Cause != nodehealth.Unreachable || now.Sub(p.End()) > nodehealth.Window {
			continue
		}
		outage, isShared := h.findOutageOf(p, p.Start.Add(-reported.UncertainAfter), s.TTL)
		switch {
		case h.explainsUncertainty(p.Start, p.End(), reported.UncertainAfter):
			own.Uncertain[i].Cause = nodehealth.StoreFailure
		case isShared:
			own.Uncertain[i].Cause = nodehealth.SharedOutage
			outages = append(outages, outage)
		}
	}
	if h.ExplainsSlowRenewals(s, now) {
		own.Renewal = nodehealth.Renewal{}
	}
	status := own.Assess(s, now)
	status.Renewal = reported.Renewal
	status.Outages = slices.Compact(outages)

	isLate := status.Condition == nodehealth.Uncertain || status.Condition == nodehealth.Silent
	lateSince := now.Add(status.UncertainAfter - status.RenewedAgo)
	switch {
	case isLate && h.explainsUncertainty(lateSince, now, status.UncertainAfter):
		status.Condition = nodehealth.StoreFails
	case isLate && h.stall.explainsUncertainty(lateSince, now, status.UncertainAfter):
		status.Condition = nodehealth.Reconnecting
	case isLate && s.IsReconnecting(h.startedAt, now):
		status.Condition = nodehealth.Reconnecting
	case status.Condition == nodehealth.Flapping && h.mayBeExcusedSoon(own, s, now):
		status.Condition = nodehealth.Recovered
	}
	return status
}
