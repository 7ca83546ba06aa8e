package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// checkNobodyBetween judges a job that demands a keep: whoever had each of its slots last belongs to
// its pipeline. The ledger also has the grants that a restore has taken from the database.
func (j *Judge) checkNobodyBetween(g *Grant, written []lease.Lease) {
	if !j.requests[g.lease.ID].ifKept {
		return
	}
	if g.isShared {
		j.checkSharedUnderKeep(g, written)
		return
	}
	for _, slot := range g.lease.Slots {
		last := g.ledger.last[slot]
		switch {
		case last == nil || !last.lease.IsKeep() || last.lease.Lineage != g.lease.Lineage:
			j.Break("keep", "%s is granted to a job that demands a keep, and the lease before it was none of its pipeline", g)
		case last.successor != nil && last.successor != g:
			j.Break("keep", "%s is granted to a job that demands a keep, and %s came in between", g, last.successor)
		case last.lease.EndReason != lease.Continued:
			j.Break("keep", "%s is granted to a job that demands a keep, and %s had ended: %s", g, last, last.lease.EndReason)
		}
	}
}

// checkSharedUnderKeep is checkNobodyBetween for a shared job. The keep has not ended before the transaction of
// the grant, which has written these leases, and the grant has not continued it.
func (j *Judge) checkSharedUnderKeep(g *Grant, written []lease.Lease) {
	keep := g.ledger.last[0]
	if keep == nil || !g.mayJoinKeep(keep) {
		j.Break("keep", "%s is shared and demands a keep, and the last ordinary lease was no keep of its pipeline", g)
		return
	}
	mayHaveEndedLater := containsLease(written, keep.lease.ID) && keep.lease.EndReason != lease.RanOut
	switch {
	case keep.successor != nil:
		j.Break("keep", "%s is shared and demands a keep, and %s came in between", g, keep.successor)
	case keep.ended && !mayHaveEndedLater:
		j.Break("keep", "%s is shared and demands a keep, and %s had ended: %s", g, keep, keep.lease.EndReason)
	default:
		j.notes.Count(story.SharedBesideKeep)
	}
}

// mayJoinKeep reports whether the new grant g is the one exception of I1: it is shared, it has demanded a keep, and
// other is a keep of its pipeline.
func (g *Grant) mayJoinKeep(other *Grant) bool {
	demandsKeep := g.judge.requests[g.lease.ID].ifKept
	return g.isShared && demandsKeep && other.lease.IsKeep() && lease.PartOf(g.lease.Lineage, other.lease.Lineage)
}

// checkKeepBegins judges a new keep: it directly follows a released job of its pipeline.
func (j *Judge) checkKeepBegins(g *Grant) {
	if !g.lease.IsKeep() {
		return
	}
	j.notes.Count(story.KeepMade)
	for _, slot := range g.lease.Slots {
		last := g.ledger.last[slot]
		switch {
		case last == nil || last.lease.Lineage != g.lease.Lineage || last.lease.EndReason != lease.Released:
			j.Break("keep", "%s keeps a scope that no job of its pipeline has just released", g)
		case last.givenBack && last.result == bothSites:
			j.Break(Acknowledged, "%s keeps a scope that was given back during %s", g, last)
		case last.lease.JobResult().Status == lease.JobFailed && last.lease.JobResult().Interruption != "":
			j.Break("keep", "%s keeps a scope after %s, which has not ended by itself", g, last)
		case last.lease.JobResult().Status == lease.JobFailed && g.lease.Ordinal != 0:
			j.Break("keep", "%s has the ordinal of %s, which has failed", g, last)
		}
	}
}

// checkKeepEnds judges the end of a keep: it does not run out early, and only its pipeline continues it.
func (j *Judge) checkKeepEnds(g *Grant, granted []lease.Lease) {
	k := &g.lease
	next := func(l lease.Lease) bool {
		isOrdinaryJob := !l.IsKeep() && !j.requests[l.ID].isShared
		return l.Scope == k.Scope && isOrdinaryJob && l.Lineage == k.Lineage
	}
	switch {
	case !k.IsKeep() || k.State != lease.Ended:
	case k.EndReason == lease.Expired, k.EndReason == lease.RanOut && k.EndedAt.Before(k.MaxUntil), j.hasKeepRunOutEarly(g):
		j.Break("keep", "%s, a keep, has ended before its time", g)
	case k.EndReason == lease.Continued && !slices.ContainsFunc(granted, next):
		j.Break("keep", "%s, a keep, has gone to no job of its pipeline", g)
	case k.EndReason == lease.Continued:
		j.notes.Count(story.KeepContinued)
	}
}

// isKeepOrContinuation reports whether g is a keep, the job that continues one, or a shared job beside one. A soft
// reservation waits for them.
func (g *Grant) isKeepOrContinuation() bool {
	if g.isShared {
		keep := g.ledger.last[0]
		return keep != nil && g.mayJoinKeep(keep)
	}
	wasNotKept := func(slot int) bool {
		last := g.ledger.last[slot]
		return last == nil || last.lease.EndReason != lease.Continued
	}
	continuesKeep := len(g.lease.Slots) > 0 && !slices.ContainsFunc(g.lease.Slots, wasNotKept)
	return g.lease.IsKeep() || continuesKeep
}

// AcknowledgeGiveBack judges a give-back that has succeeded: it has left no keep of the pipeline, and no job
// that had the scope before it was sent will make one.
func (j *Judge) AcknowledgeGiveBack(s scope.Scope, lineage string, sentAt time.Duration) {
	if j.durabilityOf(s.String(), sentAt) != bothSites {
		return
	}
	for _, g := range j.ledgerOf(s).all {
		g.givenBack = g.givenBack || g.grantedAt < sentAt && lease.PartOf(g.lease.Lineage, lineage)
		isLiveKeep := g.lease.IsKeep() && !g.ended
		if g.givenBack && isLiveKeep && g.result == bothSites {
			j.Break(Acknowledged, "%s, a keep, has not ended, although it was given back", g)
		}
	}
}

// checkNoKeepAtOtherSite judges a grant against the keeps of the other site, which only a takeover may pass.
func (j *Judge) checkNoKeepAtOtherSite(g *Grant, there *ledger) {
	for _, k := range there.held {
		if k.lease.IsKeep() && k.result == bothSites && j.partner.Clock().Before(k.lease.MaxUntil) {
			j.Break(Acknowledged, "%s is granted during %s, a keep", g, k)
		}
	}
}
