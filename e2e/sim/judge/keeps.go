package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// DemandsKeep notes that these leases are for a job that must find nobody in between.
func (j *Judge) DemandsKeep(leases []string) {
	for _, id := range leases {
		r := j.requests[id]
		r.ifKept = true
		j.requests[id] = r
	}
}

// checkNobodyBetween judges a job that demands a keep: whoever had each of its slots last belongs to
// its pipeline. The ledger also has the grants that a restore has taken from the database.
func (j *Judge) checkNobodyBetween(g *Grant) {
	if !j.requests[g.lease.ID].ifKept {
		return
	}
	for _, slot := range g.lease.Slots {
		switch last := g.of.last[slot]; {
		case last == nil || !last.lease.IsKeep() || last.lease.Lineage != g.lease.Lineage:
			j.Break("keep", "%s is granted to a job that demands a keep, and the lease before it was none of its pipeline", g)
		case last.lease.EndReason != lease.Continued:
			j.Break("keep", "%s is granted to a job that demands a keep, and %s had ended: %s", g, last, last.lease.EndReason)
		}
	}
}

// checkKeepBegins judges a new keep: it directly follows a released job of its pipeline.
func (j *Judge) checkKeepBegins(g *Grant) {
	if !g.lease.IsKeep() {
		return
	}
	for _, slot := range g.lease.Slots {
		if last := g.of.last[slot]; last == nil || last.lease.Lineage != g.lease.Lineage || last.lease.EndReason != lease.Released {
			j.Break("keep", "%s keeps a scope that no job of its pipeline has just released", g)
		}
	}
}

// checkKeepEnds judges the end of a keep: it does not run out early, and only its pipeline continues it.
func (j *Judge) checkKeepEnds(g *Grant, granted []lease.Lease) {
	k := &g.lease
	switch next := func(l lease.Lease) bool { return l.Scope == k.Scope && !l.IsKeep() && l.Lineage == k.Lineage }; {
	case !k.IsKeep() || k.State != lease.Ended:
	case k.EndReason == lease.Expired, k.EndReason == lease.RanOut && k.EndedAt.Before(k.MaxUntil):
		j.Break("keep", "%s, a keep, has ended before its time", g)
	case k.EndReason == lease.Continued && !slices.ContainsFunc(granted, next):
		j.Break("keep", "%s, a keep, has gone to no job of its pipeline", g)
	}
}

// follows reports whether g is a keep, or the job that continues one. A soft reservation waits for both.
func (g *Grant) follows() bool {
	last := g.of.last[0]
	return g.lease.IsKeep() || last != nil && last.lease.EndReason == lease.Continued
}
