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
	g.of.successes = append(g.of.successes, success{g, ordinal, g.judge.now()})
}

// CheckOrdinal judges a job that begins to work under g: no higher ordinal has succeeded before, unless
// it is a rollback. askedAt is when the job started.
func (g *Grant) CheckOrdinal(job story.Run, askedAt time.Duration) {
	j := g.judge
	for _, origin := range j.sites() {
		for _, s := range origin.ledger(g.lease.Scope).successes {
			switch {
			case job.Ordinal == 0 || s.ordinal <= job.Ordinal || !s.precedes(g, askedAt) || !j.binds(origin, s.under.result):
			case job.Rollback:
				j.notes.Count(story.RolledBack)
			default:
				j.Break(Acknowledged, "%s works with ordinal %d under %s, and %d has succeeded under %s", job.Job, job.Ordinal, g, s.ordinal, s.under)
			}
		}
	}
}

// precedes reports whether the success came before a job under g. A release that comes after the end of
// its lease is left out.
func (s success) precedes(g *Grant, askedAt time.Duration) bool {
	if s.under == g {
		return s.at < askedAt
	}
	why := s.under.lease.EndReason
	released := s.under.ended && (why == lease.Released || why == lease.HandedOff || why == lease.CallerGone)
	return released && (s.under.endedAt < g.grantedAt || s.under.endedAt == g.grantedAt && s.under.overlaps(g) && s.under.number < g.number)
}

// forgetOrdinals follows an operator who has lowered the ordinal of a scope.
func (j *Judge) forgetOrdinals(s scope.Scope) {
	for _, of := range j.ledgers(s) {
		for _, g := range of.all {
			if g.ended {
				g.result = nowhere
			}
		}
	}
}
