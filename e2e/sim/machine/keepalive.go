package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// keepAlive is the state of a job that sends keep-alives, as the client libraries do.
type keepAlive struct {
	interval   time.Duration // zero: its sidecar has asked for none
	lastRan    time.Duration
	longestGap time.Duration // for which it was frozen
}

func (j *Job) clientID() string {
	if !j.plan.KeepsAlive || j.plan.Bound {
		return ""
	}
	return j.plan.Job
}

func (j *Job) startKeepAlive(interval time.Duration) {
	if interval == 0 || j.keepAlive.interval != 0 {
		return
	}
	j.keepAlive.interval = interval
	j.keepAlive.lastRan = j.startedAt
	j.actor.After(interval, j.sendKeepAlive)
}

func (j *Job) sendKeepAlive() {
	if j.Ended() {
		return
	}
	j.actor.After(j.keepAlive.interval, j.sendKeepAlive)
	isPaused := j.isPausedFromOutside()
	isFrozen := func(outer *Job) bool { return outer.actor.Still() > 0 }
	if isPaused && slices.ContainsFunc(j.ancestors, isFrozen) { // a frozen run resumes nothing
		return
	}
	j.keepAlive.longestGap = j.longestFreeze()
	j.keepAlive.lastRan = j.host.agenda.Now()
	if !isPaused {
		j.callSidecar(func(s *stream) { s.handleEvent(node.KeepAlive{Client: j.clientID()}) })
	}
}

func (j *Job) longestFreeze() time.Duration {
	return max(j.keepAlive.longestGap, j.host.agenda.Now()-j.keepAlive.lastRan)
}

// checkSilentLoss judges a hold that the sidecar has ended because its job was silent.
func (s *stream) checkSilentLoss(n *node.Notice) {
	j := s.job
	isSilentLoss := n.State == ownership.Lost && n.Reason == ownership.CallerGone
	if !isSilentLoss || s.lost || j.Ended() {
		return
	}
	s.notes.Count(story.SilenceEndedHold)
	switch exemption := s.findSilenceExemption(n); {
	case exemption != "":
		s.judge.Break("silence", "%s %s, and has lost its hold for silence", j, exemption)
	case j.command.under != nil:
		s.judge.Break("silence", "%s has lost its hold for silence, while its command runs", j)
	case j.longestFreeze() < s.budget.HardDeadline():
		s.judge.Break("silence", "%s has lost its hold for silence, and was frozen for only %s", j, j.longestFreeze())
	}
}

// checkSilenceNotice judges that a job is told if silence cannot end its hold. Otherwise its client would drop
// the hold after a pause.
func (s *stream) checkSilenceNotice(n *node.Notice) {
	isNotOwned := func(t ownership.Term) bool { return t.State != ownership.Owned }
	if n.OutlastsSilence || slices.ContainsFunc(listTerms(n), isNotOwned) {
		return
	}
	if exemption := s.findSilenceExemption(n); exemption != "" {
		s.judge.Break("silence", "%s %s, and is told that silence can end its hold", s.job, exemption)
	}
}

// findSilenceExemption returns why silence must never end the holds of n, or "".
func (s *stream) findSilenceExemption(n *node.Notice) string {
	isDevice := func(t ownership.Term) bool { return t.Scope.Kind() == scope.Device }
	isNotFree := func(t ownership.Term) bool { return !s.judge.Frees(t.Scope) && !s.job.plan.Shared }
	switch {
	case s.job.clientID() == "":
		return "has promised no keep-alives"
	case slices.ContainsFunc(listTerms(n), isDevice):
		return "has a device"
	case s.job.plan.NeedsFree && slices.ContainsFunc(listTerms(n), isNotFree):
		return "has a scope whose policy is not free"
	}
	return ""
}
