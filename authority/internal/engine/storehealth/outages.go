package storehealth

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// minNodesForOutage is the smallest fleet in which a majority says something about the authority.
const minNodesForOutage = 3

// WithNodes returns h with the outages that most nodes have shared. They follow from the stored reports, so they
// outlast a restart of the replica. Only the nodes of open sessions count.
func (h History) WithNodes(sessions []lease.Session, healthOf func(lease.Session) nodehealth.Health, now time.Time) History {
	var changes []fleetChange
	h.nodes = 0
	for _, s := range sessions {
		if s.End == lease.SessionOpen {
			h.nodes++
			changes = appendNodeChanges(changes, s, healthOf(s).Assess(s, now))
		}
	}
	h.outages = findOutages(changes)
	return h
}

// fleetChange is a change of the number of nodes that have a session, or of those among them that cannot renew it.
type fleetChange struct {
	at        time.Time
	inSession int
	cutOff    int
}

func appendNodeChanges(changes []fleetChange, s lease.Session, status nodehealth.Status) []fleetChange {
	gaps := listRenewalGaps(s, status)
	first, last := s.Registered, s.ExpiresAt
	for _, gap := range gaps {
		changes = append(changes, fleetChange{at: gap.start, cutOff: 1}, fleetChange{at: gap.end, cutOff: -1})
		first = clock.PickEarlier(first, gap.start) // a long outage replaces the session
	}
	return append(changes, fleetChange{at: first, inSession: 1}, fleetChange{at: last, inSession: -1})
}

// listRenewalGaps returns the times in which a node has got no response, each from its last renewal on. They do not
// overlap. A node that is late now has not reported yet, and counts until its session expires.
func listRenewalGaps(s lease.Session, status nodehealth.Status) (gaps []interval) {
	var previousEnd time.Time
	addGap := func(start, end time.Time) {
		if start.Before(previousEnd) {
			start = previousEnd
		}
		if start.Before(end) {
			gaps = append(gaps, interval{start: start, end: end})
			previousEnd = end
		}
	}
	for _, p := range status.Uncertain {
		if p.Cause == nodehealth.Unreachable || p.Cause == nodehealth.Failover {
			addGap(p.Start.Add(-status.UncertainAfter), p.End())
		}
	}
	if status.RenewedAgo >= status.UncertainAfter {
		addGap(s.ExpiresAt.Add(-s.TTL), s.ExpiresAt)
	}
	return gaps
}

// findOutages returns the times in which most nodes were cut off, the oldest first.
func findOutages(changes []fleetChange) (outages []nodehealth.Outage) {
	if !slices.ContainsFunc(changes, func(c fleetChange) bool { return c.cutOff != 0 }) {
		return nil
	}
	slices.SortFunc(changes, func(a, b fleetChange) int { return a.at.Compare(b.at) })
	var inSession, cutOff int
	var start time.Time
	for i, c := range changes {
		inSession += c.inSession
		cutOff += c.cutOff
		if i+1 < len(changes) && changes[i+1].at.Equal(c.at) {
			continue // the numbers hold only after all changes of one moment
		}
		isMajority := 2*cutOff > inSession
		switch {
		case start.IsZero() && isMajority && inSession >= minNodesForOutage:
			start = c.at
		case !start.IsZero() && !isMajority:
			outages = append(outages, nodehealth.Outage{Start: start, End: c.at})
			start = time.Time{}
		}
	}
	return outages
}

// findOutageOf returns the outage that explains all of a period. The nodes notice an outage and its end at
// different times, so the period may be longer by margin on each side.
func (h History) findOutageOf(p nodehealth.Period, lastRenewal time.Time, margin time.Duration) (nodehealth.Outage, bool) {
	for _, o := range h.outages {
		overlaps := lastRenewal.Before(o.End) && p.End().After(o.Start)
		isCovered := o.Start.Sub(lastRenewal) <= margin && p.End().Sub(o.End) <= margin
		if overlaps && isCovered {
			return o, true
		}
	}
	return nodehealth.Outage{}, false
}

// mayBeExcusedSoon reports whether a node flaps only by periods that the other nodes may still report too.
func (h History) mayBeExcusedSoon(health nodehealth.Health, s lease.Session, now time.Time) bool {
	awaitsOthers := func(p nodehealth.Period) bool { return p.Cause == nodehealth.Unreachable && now.Sub(p.End()) <= s.TTL }
	health.Uncertain = slices.DeleteFunc(slices.Clone(health.Uncertain), awaitsOthers)
	return h.nodes >= minNodesForOutage && health.Assess(s, now).Condition != nodehealth.Flapping
}
