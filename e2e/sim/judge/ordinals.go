package judge

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// success is the result of a job with an ordinal that its sidecar has acknowledged.
type success struct {
	under   *Grant
	ordinal int
	at      time.Duration
}

// AcknowledgeSuccess notes that a job has succeeded under g.
func (g *Grant) AcknowledgeSuccess(ordinal int) {
	g.judge.notes.Count(story.OrdinalSucceeded)
	g.ledger.successes = append(g.ledger.successes, success{g, ordinal, g.judge.now()})
}

// NoteContact notes that the node of g has had the chance to report its result: from since until now
// it has had no hold of g, and has got a response to everything that it sent.
func (g *Grant) NoteContact(since time.Duration) {
	if j := g.judge; g.reportedAt == 0 && j.partner == nil && j.restoredAt < since {
		g.reportedAt = j.now()
	}
}

// LeaseID returns the id of the lease.
func (g *Grant) LeaseID() string { return g.lease.ID }

// noteAccounts notes the leases for which their nodes have accounted in a transaction.
func (j *Judge) noteAccounts(lines []lease.Audit) {
	for _, a := range lines {
		g := j.Grant(a.Lease, a.Epoch)
		isAccount := a.Action == "lease-settled" || a.Action == "lease-accounted"
		if g != nil && g.accountedAt == 0 && isAccount {
			g.accountedAt = j.now()
		}
	}
}

// CheckOrdinal judges a job that begins to work under g: no higher ordinal has succeeded before, unless
// it is a rollback. askedAt is when the job started.
func (g *Grant) CheckOrdinal(job story.Run, askedAt time.Duration) {
	j := g.judge
	g.checkFoundOrdinals(job)
	for _, origin := range j.listJudges() {
		for _, s := range origin.ledgerOf(g.lease.Scope).successes {
			holds := s.precedes(g, askedAt) && j.isBoundBy(origin, s.under.result) || s.wasReportedBefore(g)
			switch {
			case job.Ordinal == 0 || s.ordinal <= job.Ordinal || !holds:
			case job.Rollback:
				j.notes.Count(story.RolledBack)
			default:
				j.Break(Acknowledged, "%s works with ordinal %d under %s, and %d has succeeded under %s",
					job.Job, job.Ordinal, g, s.ordinal, s.under)
			}
		}
	}
}

// precedes reports whether the success came before a job under g, by its release or by the account of its
// node.
func (s success) precedes(g *Grant, askedAt time.Duration) bool {
	if s.under == g {
		return s.at < askedAt
	}
	isEarlierInSlot := s.under.overlaps(g) && s.under.number < g.number
	accountedInTime := s.at < s.under.accountedAt && s.under.accountedAt <= g.grantedAt
	if accountedInTime && s.under.lost&Cache == 0 && isEarlierInSlot {
		return true
	}
	why := s.under.lease.EndReason
	isRelease := why == lease.Released || why == lease.HandedOff || why == lease.CallerGone
	endedFirst := s.under.endedAt < g.grantedAt || s.under.endedAt == g.grantedAt && isEarlierInSlot
	return s.under.ended && isRelease && endedFirst
}

// wasReportedBefore reports whether the node could report the success before g was granted, and since
// the last restore. It then holds, whatever became of the release.
func (s success) wasReportedBefore(g *Grant) bool {
	at := s.under.reportedAt
	reportedInTime := s.at < at && at < g.grantedAt
	return reportedInTime && s.under.lost&Cache == 0 && !s.under.lowered
}

// forgetOrdinals follows an operator who has lowered the ordinal of a scope.
func (j *Judge) forgetOrdinals(s scope.Scope) {
	for _, of := range j.listLedgers(s) {
		for _, g := range of.all {
			if g.ended {
				g.result = nowhere
			}
			g.lowered = g.lowered || g.ended || g.lost&database != 0
		}
	}
}
