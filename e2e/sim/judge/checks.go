package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ChecksFor notes that these leases are for the check of a job with these scopes.
func (j *Judge) ChecksFor(leases []string, scopes []scope.Scope) {
	j.changeRequests(leases, func(r *request) { r.checksFor = scopes })
}

// checkJobNotFrozen judges the grant of a check as if its job had been granted.
func (j *Judge) checkJobNotFrozen(g *Grant, began time.Duration) {
	for _, s := range j.requests[g.lease.ID].checksFor {
		job := *g
		job.lease.Purpose, job.lease.Scope = lease.Work, s
		j.checkNotFrozen(&job, began)
	}
}

// CheckEvidence judges I6 for a check that is about to run under g: its evidence has every effect whose
// outcome nobody has seen.
func (g *Grant) CheckEvidence(evidence []lease.Evidence) {
	if !slices.Contains(g.ledger.held, g) || g.lease.IsEnding() {
		return
	}
	for _, t := range g.ledger.traces {
		isShown := slices.ContainsFunc(evidence, func(e lease.Evidence) bool { return e.Effect.ID == t.effect })
		if !isShown && !t.answered && !t.isExempt(g.ledger) {
			g.judge.Break("I6", "a check runs under %s, and its evidence lacks an effect under %s", g, t.under)
		}
	}
}

// NoteChecked notes that a check under g has passed, and answers for the effects that it was shown.
func (g *Grant) NoteChecked(shown []lease.Resolution) {
	for _, of := range g.judge.listLedgers(g.lease.Scope) {
		of.traces = slices.DeleteFunc(of.traces, func(t trace) bool {
			return slices.ContainsFunc(shown, func(r lease.Resolution) bool { return r.Effect == t.effect })
		})
	}
}

// foundSuccess is a killed command that a check has found to have succeeded.
type foundSuccess struct {
	under      *Grant
	sentAt, at time.Duration // of the report, and of its response
}

// AcknowledgeFound notes that the authority has accepted the success of these killed commands.
func (j *Judge) AcknowledgeFound(commands []effect.Effect, sentAt time.Duration) {
	for _, e := range commands {
		if g := j.Grant(e.Lease, e.Epoch); g != nil && g.lease.Ordinal > 0 {
			j.notes.Count(story.CheckFoundOrdinal)
			g.ledger.found = append(g.ledger.found, foundSuccess{g, sentAt, j.now()})
		}
	}
}

// checkFoundOrdinals judges a job that begins to work under g: no check has found that a higher ordinal
// has succeeded.
func (g *Grant) checkFoundOrdinals(job story.Run) {
	j := g.judge
	if job.Ordinal == 0 || job.Rollback {
		return
	}
	for _, s := range g.ledger.found {
		holds := s.at < g.grantedAt && j.durabilityOf(g.lease.Scope.String(), s.sentAt) != nowhere && !s.under.lowered
		if holds && uint64(job.Ordinal) < s.under.lease.Ordinal {
			j.Break(Acknowledged, "%s works with ordinal %d under %s, and a check has found that %s has succeeded",
				job.Job, job.Ordinal, g, s.under)
		}
	}
}
