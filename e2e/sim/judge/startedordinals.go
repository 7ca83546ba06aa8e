package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
)

// judgeStartedOrdinal judges the grant of a build: no higher ordinal was granted before, however that job has
// ended. A rollback may follow it, and so may the highest success.
func (j *Judge) judgeStartedOrdinal(g *Grant, by *memory.Commit) {
	l := &g.lease
	for _, r := range by.Scopes {
		if r.Scope == l.Scope {
			g.recordedSuccess = r.Ordinal
		}
	}
	isBuild := l.Ordinal != 0 && l.Purpose == lease.Work && l.HasJob()
	if !isBuild || l.Operation().RollsBack() || g.mayRepeatSuccess(by) {
		return
	}
	for _, origin := range j.listJudges() {
		for _, newer := range origin.ledgerOf(l.Scope).all {
			isOlder := l.Ordinal < newer.startedOrdinal && l.Epoch > newer.lease.Epoch
			if isOlder && j.mustKnowStart(newer) {
				j.Break(Acknowledged, "%s is granted for ordinal %d, and %d has started under %s", g, l.Ordinal, newer.startedOrdinal, newer)
			}
		}
	}
	g.startedOrdinal = l.Ordinal
	for _, site := range j.listJudges() {
		g.mayStayAtSite = g.mayStayAtSite || site.takenOverAt[l.Scope.String()] != 0 || site.hasLostHistory
	}
}

// mayRepeatSuccess reports whether g has the ordinal of the highest success. The transaction may have recorded a
// higher one after the grant.
func (g *Grant) mayRepeatSuccess(by *memory.Commit) bool {
	succeedsNow := func(l lease.Lease) bool { return l.Scope == g.lease.Scope && l.Ordinal == g.recordedSuccess }
	mayHaveRisen := g.lease.Ordinal < g.recordedSuccess && slices.ContainsFunc(by.Ended, succeedsNow)
	return g.lease.Ordinal == g.recordedSuccess || mayHaveRisen
}

// mustKnowStart reports whether this site has to refuse the builds that are older than that of g.
func (j *Judge) mustKnowStart(g *Grant) bool {
	if g.mayBeLowered() {
		return false
	}
	if g.judge != j {
		return g.result == bothSites && !g.mayStayAtSite
	}
	kept := j.starts[grantKey{g.lease.ID, g.lease.Epoch}]
	isKeptByReplica := kept != nil && kept.holdsFor(j.TransactionBegan)
	return g.result != nowhere || isKeptByReplica
}

// mayBeLowered reports whether a lowering can have taken g back. A scope stores only its highest grant. So while
// a lowering is lost, the grant that it has taken back can hide a later one, and both go when it is merged.
func (g *Grant) mayBeLowered() bool {
	for _, of := range g.judge.listLedgers(g.lease.Scope) {
		for _, l := range of.lowerings {
			if g.lease.Epoch <= l.epoch || l.holds != bothSites {
				return true
			}
		}
	}
	return g.isTakenBack
}
