package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// lowering is the committed decision of an operator that the ordinals so far were a mistake.
type lowering struct {
	to           uint64
	at           time.Duration
	takenBack    []*Grant // that had ended, at either site
	acknowledged bool
	holds        durability
}

// judgeOrdinal judges the record of a scope in a transaction. A standby may have an older ordinal, so only
// a grant or a result is judged.
func (j *Judge) judgeOrdinal(r lease.Record, c *memory.Commit) {
	isGranted := slices.ContainsFunc(c.Granted, func(l lease.Lease) bool { return l.Scope == r.Scope && l.State != lease.Ended })
	switch {
	case hasAuditLine(c.Audit, lease.ActionOrdinalLowered, r.Scope):
		j.noteLowering(r)
	case isGranted, hasAuditLine(c.Audit, lease.ActionOrdinalRecorded, r.Scope):
		j.checkStillLowered(r)
	}
}

// noteLowering notes that a transaction has lowered the ordinal of a scope.
func (j *Judge) noteLowering(r lease.Record) {
	l := &lowering{to: r.Ordinal, at: j.now()}
	own := j.ledgerOf(r.Scope)
	for _, of := range j.listLedgers(r.Scope) {
		for _, g := range of.all {
			isLater := of != own && g.lease.Epoch > r.Lowering.Epoch // this site has not heard of a takeover
			if g.ended && !slices.Contains(of.held, g) && !isLater {
				l.takenBack = append(l.takenBack, g)
			}
		}
	}
	own.lowerings = append(own.lowerings, l)
	j.forgetOrdinals(r.Scope)
}

// AcknowledgeLowering notes that an operator was told that the ordinal of a scope is lowered.
func (j *Judge) AcknowledgeLowering(s scope.Scope, to uint64) {
	for _, l := range slices.Backward(j.ledgerOf(s).lowerings) {
		if l.to == to {
			l.acknowledged = true
			return
		}
	}
}

// weakenLowerings is weakenFacts for the lowerings of a scope.
func (of *ledger) weakenLowerings(since time.Duration, to durability) {
	for _, l := range of.lowerings {
		if l.at >= since {
			l.holds = max(l.holds, to)
		}
	}
}

// checkStillLowered judges the record of a scope that this site grants, or in which it records a result: its
// ordinal must not be one that a lowering has taken back.
func (j *Judge) checkStillLowered(r lease.Record) {
	for _, origin := range j.listJudges() {
		for _, l := range origin.ledgerOf(r.Scope).lowerings {
			if l.acknowledged && j.isBoundBy(origin, l.holds) && !origin.mayExceedLowering(r, l) {
				j.Break(Acknowledged, "%s%s has the ordinal %d, which an operator has lowered to %d",
					r.Scope.Name(), j.siteSuffix(), r.Ordinal, l.to)
			}
		}
	}
}

// mayExceedLowering reports whether the ordinal of r has another source than what l has taken back. A site
// that has missed l keeps its ordinal if a build has run under it.
func (j *Judge) mayExceedLowering(r lease.Record, l *lowering) bool {
	own := j.ledgerOf(r.Scope)
	for _, of := range j.listLedgers(r.Scope) {
		hasMissedIt := of != own && l.holds != bothSites
		isSource := func(g *Grant) bool {
			ordinal := max(g.lease.Ordinal, g.grantedOrdinal)
			keepsOrdinal := hasMissedIt && ordinal != 0
			return !slices.Contains(l.takenBack, g) && (ordinal == r.Ordinal || keepsOrdinal)
		}
		isOtherLowering := func(other *lowering) bool { return other.to == r.Ordinal && (of != own || other.at >= l.at) }
		if slices.ContainsFunc(of.all, isSource) || slices.ContainsFunc(of.lowerings, isOtherLowering) {
			return true
		}
	}
	return r.Ordinal <= l.to
}
