package machine

import (
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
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
}

func graceStatusOf(n *node.Notice) graceStatus {
	out := graceStatus{uncertainAt: n.UncertainAt, since: n.UncertainSince, until: n.GraceUntil}
	for i := range n.More {
		out.uncertainAt, out.until = min(out.uncertainAt, n.More[i].UncertainAt), min(out.until, n.More[i].GraceUntil)
	}
	return out
}

// updatePause pauses or resumes the command, by the last news and the time.
func (j *Job) updatePause() {
	p, uncertain := &j.pause, j.host.clocks.hasPassed(j.grace.uncertainAt)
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
