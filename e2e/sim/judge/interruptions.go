package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Under reconcile, an interrupted holder that is no controller is followed by a check, or by the time.
// With reopen_covers: interruptions, each job that did not end by itself is followed by the time, and an operator
// answers for what a lost runner has not reported.

// NeedsNoReport notes that these leases are for a confined or fenced job, for the sidecar of one job, or end with
// their job.
func (j *Judge) NeedsNoReport(leases []string) {
	j.changeRequests(leases, func(r *request) { r.needsNoReport = true })
}

// NoteSent notes that a call has left under g, or that its job has a way around the sidecar.
func (g *Grant) NoteSent() { g.remote.hasSent = true }

// NoteJob notes that the holder of g is a job, and no controller. A run starts only with its command.
func (g *Grant) NoteJob(isRun bool) {
	g.remote.isJob = true
	g.remote.isRun = isRun
}

// NoteInterruption notes that the job of g was cancelled or killed, or has lost its hold.
func (g *Grant) NoteInterruption(isConfined bool) {
	g.remote.isInterrupted = !isConfined || g.remote.hasSent
	g.remote.timeBeginsAt = g.judge.now()
	if g.remote.isIdle {
		g.judge.notes.Count(story.IdleJobInterrupted)
	}
	if g.ended && g.lease.Accounted { // a paused job learns of its loss after its node has reported that
		g.remote.timeBeginsAt = g.endedAt
	}
}

// noteWaitForReports takes the new record of a scope. If a job was interrupted while a data loss kept its scope
// closed, its time begins only when the nodes have reported.
func (j *Judge) noteWaitForReports(r lease.Record) {
	of := j.ledgerOf(r.Scope)
	waitBegins := r.Forgotten && !of.awaitsReports
	waitEnds := !r.Forgotten && of.awaitsReports
	of.awaitsReports = r.Forgotten
	if waitBegins {
		of.awaitsReportsSince = j.now()
	}
	last := of.last[0]
	if waitEnds && last != nil && last.remote.timeBeginsAt >= of.awaitsReportsSince {
		last.remote.timeBeginsAt = j.now()
	}
}

// NoteStored notes that the database has these effects from a heartbeat.
func (j *Judge) NoteStored(effects []effect.Effect) {
	for _, e := range effects {
		if _, isKnown := j.storedAt[e.ID]; !isKnown {
			j.storedAt[e.ID] = j.now()
		}
	}
}

// ForgetStoredSince follows a failover. No recovery writes the effects of heartbeats again.
func (j *Judge) ForgetStoredSince(copiedAt time.Duration) {
	for id, at := range j.storedAt {
		if at >= copiedAt {
			delete(j.storedAt, id)
		}
	}
}

// isLostRunnersTimeOver is isTimeOver for a grant whose node has not reported.
func (j *Judge) isLostRunnersTimeOver(t trace) bool {
	g := t.under
	policy := g.ledger.policy
	if policy.ReopenCovers != lease.CoversInterruptions || !j.requests[g.lease.ID].needsNoReport {
		return false
	}
	storedAt, isStored := j.storedAt[t.effect]
	isKnownWrite := isStored && storedAt < j.TransactionBegan && !slices.Contains(g.remote.effects, t.effect)
	hasWaited := g.ended && j.now()-g.endedAt >= policy.ReopenAfter
	if isKnownWrite || !hasWaited {
		return false
	}
	j.notes.Count(story.LostRunnerTimed)
	return true
}

// checkTimeAfterInterruption judges I6 for remote work that no open effect stands for: the next job starts only
// after the time. Left out is a job after a check, and after an operator's word.
func (j *Judge) checkTimeAfterInterruption(next *Grant) {
	policy := next.ledger.policy
	isTimed := policy.ReopenCovers == lease.CoversInterruptions && policy.OnUncleanEnd == lease.ReconcileAfter && !policy.OnlyOperatorsReopen
	former := next.ledger.last[0]
	if !isTimed || former == nil || next.lease.Purpose != lease.Work {
		return
	}
	if !former.remote.isInterrupted || !former.lease.Exclusive || former.isExcused() {
		return
	}
	j.notes.Count(story.InterruptionTimed)
	if j.now()-j.findBeginOfTime(former) < policy.ReopenAfter {
		j.Break("I6", "%s is granted before the time, and the job under %s did not end by itself", next, former)
	}
}

// noteCheck notes that somebody at the site of j has checked the provider for all but the present holders in a
// ledger. The other site may be down, and still list a lease whose job has ended. The check counts for that job.
func (j *Judge) noteCheck(of *ledger) {
	for _, g := range of.all {
		hasEndedAtOtherSite := g.judge != j && g.remote.isInterrupted && !g.remote.isRunning()
		if !slices.Contains(of.held, g) || hasEndedAtOtherSite {
			g.remote.wasChecked = true
		}
	}
}

// checkBlockAfterJob judges I6 for the default rule, at both sites. endedWith are the leases that have ended in the
// transaction of the grant.
func (j *Judge) checkBlockAfterJob(next *Grant, endedWith []lease.Lease) {
	policy := next.ledger.policy
	blocks := policy.OnUncleanEnd == lease.ReconcileAfter && policy.ReopenCovers != lease.CoversConnections
	if !blocks || next.lease.Purpose != lease.Work {
		return
	}
	for _, of := range j.listLedgers(next.lease.Scope) {
		for _, former := range of.all {
			mayHaveEndedLater := containsLease(endedWith, former.lease.ID) && !former.overlaps(next)
			if former.mustBlockByDefault() && !mayHaveEndedLater {
				j.checkBlockWasKept(former, next)
			}
		}
	}
}

// mustBlockByDefault reports whether g was of a job that has started, and was interrupted but not replaced.
func (g *Grant) mustBlockByDefault() bool {
	hasStarted := !g.remote.isRun || len(g.remote.commands) > 0
	isInterruptedJob := g.remote.isJob && hasStarted && g.remote.isInterrupted
	isExempt := g.isShared || g.lease.SupersededBy != "" || g.isExcused()
	return isInterruptedJob && !isExempt && !slices.Contains(g.ledger.held, g)
}

func (j *Judge) checkBlockWasKept(former, next *Grant) {
	policy := next.ledger.policy
	isTimed := policy.ReopenAfter > 0 && !policy.OnlyOperatorsReopen
	switch {
	case former.remote.wasChecked:
		j.notes.Count(story.InterruptionChecked)
	case !isTimed:
		j.Break("I6", "%s is granted without a check, and the job under %s did not end by itself", next, former)
	case !former.remote.wasClaimed && j.now()-j.findBeginOfTime(former) < policy.ReopenAfter:
		j.Break("I6", "%s is granted before the time, and the job under %s did not end by itself", next, former)
	}
}

// findBeginOfTime returns when the time after an interrupted job begins. That of a lost runner counts from the end
// of its lease, until the authority has its report. A paused machine can wake just before the time is over, and no
// authority can know that its job ends only then.
func (j *Judge) findBeginOfTime(g *Grant) time.Duration {
	isLostRunner := j.requests[g.lease.ID].needsNoReport && !g.lease.Accounted
	if isLostRunner {
		return g.endedAt
	}
	return max(g.endedAt, g.remote.timeBeginsAt)
}
