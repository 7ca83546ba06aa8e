package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// pause is what a job does with its command under session.grace, as `forgeyard run` does.
type pause struct {
	due         alarm
	active      bool
	deadline    boottime.Instant // the hard deadline at its beginning
	reported    boottime.Instant
	termPending bool // the command handles it when it continues
	needs       dependencies
}

// graceStatus is what a job reads about the grace from a notice.
type graceStatus struct {
	uncertainAt, since boottime.Instant
	until              boottime.Instant // zero: there is no grace
	hasClockEvent      bool
}

func graceStatusOf(n *node.Notice) graceStatus {
	out := graceStatus{uncertainAt: n.UncertainAt, since: n.UncertainSince, until: n.GraceUntil}
	out.hasClockEvent = n.State == ownership.Uncertain && n.Reason == ownership.ClockEvent
	for i := range n.More {
		out.uncertainAt, out.until = min(out.uncertainAt, n.More[i].UncertainAt), min(out.until, n.More[i].GraceUntil)
	}
	return out
}

// updatePause pauses or resumes the command, by the last news and the time.
func (j *Job) updatePause() {
	p := &j.pause
	uncertain := j.grace.hasClockEvent || j.host.clocks.hasPassed(j.grace.uncertainAt)
	hasCommand := j.State == Working && j.command.under != nil
	usesGrace := j.grace.until != 0 || p.active
	switch {
	case !hasCommand || j.anyEnded || !usesGrace:
		return
	case j.owned && !uncertain:
		p.due.set(j.grace.uncertainAt)
		j.resumeCommand()
		return
	case !uncertain && !p.active:
		p.due.set(j.grace.uncertainAt)
		return
	case !p.active:
		p.active, p.deadline = true, j.holdStatus.deadline
		j.host.notes.Say("%s pauses its command", j)
		j.host.notes.Count(story.CommandPaused)
		j.noteAttempts()
	}
	j.deadline.set(max(j.holdStatus.deadline, j.grace.until))
	if since := j.grace.since; since != 0 && since != p.reported {
		p.reported = since
		j.callSidecar(func(s *stream) { s.handleEvent(node.Paused{Hold: s.key, For: since}) })
	}
}

// onDeadline ends the job, unless it was paused itself and can still pause its command.
func (j *Job) onDeadline() {
	j.updatePause()
	if !j.pause.active || j.host.clocks.hasPassed(j.deadline.at) {
		j.giveUp()
	}
}

// resumeCommand judges I5 without any exemption: no paused command continues after its successor.
func (j *Job) resumeCommand() {
	if !j.pause.active {
		return
	}
	j.pause.active = false
	j.host.notes.Say("%s resumes its command", j)
	if j.host.clocks.hasPassed(j.pause.deadline) {
		j.host.notes.Count(story.CommandResumed)
	}
	for _, g := range j.command.under {
		j.host.judge.Acts(g, j.plan.Job, "resumes its command")
	}
	j.checkNeeds()
	if j.pause.termPending {
		j.finishWork()
		return
	}
	j.doNextStep()
}

// gated is what a job remembers that has asked for the grace, and has no command to pause.
type gated struct {
	deadline     boottime.Instant // the hard deadline of its last news
	releaseWaits bool             // its sidecar has rejected the release of its suspended hold
}

func (j *Job) isGated() bool {
	hasCommand := j.plan.Command && !j.plan.Bound
	return j.isAcquire() || j.plan.Gated && !hasCommand
}

// followVerdict lets a gated job wait beyond its hard deadline.
func (j *Job) followVerdict(n holdStatus) {
	if !j.isGated() || j.State == Waiting {
		return
	}
	wasSuspended := j.gated.deadline != 0 && j.host.clocks.hasPassed(j.gated.deadline)
	j.gated.deadline = n.deadline
	if n.lost && j.State == Done { // the response to its release says so
		j.State = Lost
		j.host.notes.Say("%s is %s", j, Lost)
	}
	if n.anyEnded {
		return
	}
	j.deadline.set(max(n.deadline, n.grace.until))
	if n.owned {
		j.continueGated(wasSuspended)
	}
}

func (j *Job) continueGated(wasSuspended bool) {
	if wasSuspended {
		j.host.notes.Count(story.GatedResumed)
	}
	if j.gated.releaseWaits {
		j.gated.releaseWaits = false
		j.release()
	}
}

// deferRelease repeats the release after the verdict, as the keeper does.
func (j *Job) deferRelease() {
	j.succeeded, j.gated.releaseWaits = false, true
	j.host.notes.Say("the release of %s waits for the authority", j)
	j.host.notes.Count(story.ReleaseWaited)
}

// dependencies is what a paused command relies on beside its own leases.
type dependencies struct {
	suspended bool           // by its sidecar, which has not been confirmed since
	ended     []*judge.Grant // of the holds inside and around it that have ended meanwhile
	attempts  []*attempt     // inside it, that were in progress when it was paused
}

// followSuspensions notes which holds end inside and around a suspended one. It must see the gate as it
// was before w.
func (p *process) followSuspensions(w *node.Work) {
	for _, j := range p.jobs {
		if j.State == Waiting { // it has no command yet, and may still get leases of its own
			continue
		}
		n := &j.pause.needs
		n.suspended = n.suspended || len(j.keys) > 0 && slices.Contains(w.Suspend, j.keys[0])
		if !n.suspended {
			continue
		}
		for _, other := range slices.Concat(j.ancestors, j.descendants) {
			n.ended = append(n.ended, p.listEndingGrants(other, w)...)
		}
		n.suspended = w.Trust == nil || p.clocks.hasPassed(w.Trust.Deadline)
	}
}

// listEndingGrants returns the grants of those holds of a job that w ends.
func (p *process) listEndingGrants(j *Job, w *node.Work) (ending []*judge.Grant) {
	for i, g := range j.grants {
		ends := func(e node.Entry) bool { return e.Term.Key == j.keys[i] && !e.Term.State.IsHeld() }
		if p.gate.Term(j.keys[i]).State.IsHeld() && slices.ContainsFunc(w.Publish, ends) {
			ending = append(ending, g)
		}
	}
	return ending
}

// noteAttempts notes the executions that the pause of j interrupts.
func (j *Job) noteAttempts() {
	for _, inner := range j.descendants {
		if a := inner.attempt; a != nil && inner.State == Working && j.host.Site.IsAttemptInProgress(a.id) {
			j.host.notes.Count(story.KeyPaused)
			j.pause.needs.attempts = append(j.pause.needs.attempts, a)
		}
	}
}

// isPausedFromOutside reports whether a run around j has paused its command, and j with it.
func (j *Job) isPausedFromOutside() bool {
	return slices.ContainsFunc(j.ancestors, func(outer *Job) bool { return outer.State == Working && outer.pause.active })
}

// checkNeeds judges a command that resumes: no lease and no key inside or around it is another's.
func (j *Job) checkNeeds() {
	n := j.pause.needs
	j.pause.needs = dependencies{}
	for _, g := range n.ended {
		j.host.judge.Acts(g, j.plan.Job, "resumes its command")
	}
	for _, a := range n.attempts {
		if a.job.State == Working && !j.host.Site.IsAttemptInProgress(a.id) {
			j.host.judge.Break(judge.Acknowledged, "%s resumes its command, and the key %s of %s is no longer in progress",
				j, a.job.plan.Key, a.job)
		}
	}
}
