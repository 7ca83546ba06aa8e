package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// step is the running step of a job with JobPID. It does not learn that its lease has ended.
type step struct {
	*survivor
	job        *Job
	hasGotTerm bool
}

// stepOutlastsLoss is how long a step goes on without a lease if nothing stops it.
const stepOutlastsLoss = time.Minute

// startStep leaves out a job whose hold has ended already, because a step that starts later is not stopped.
func (j *Job) startStep() {
	m := j.host
	if !j.plan.JobPID || !m.process.isServing() || !m.process.isHeld(j.keys[0]) {
		return
	}
	s := &survivor{pid: m.agenda.NewNumber(), of: j.plan.Job, isIn: func(node.ProcessTree) bool { return false }}
	for _, g := range j.grants {
		s.judged = append(s.judged, g.Outlives())
	}
	j.step = &step{survivor: s, job: j}
	m.survivors = append(m.survivors, s)
	m.steps = append(m.steps, j.step)
}

// leaveStep follows the end of the job.
func (j *Job) leaveStep() {
	switch {
	case j.step == nil:
	case j.State == Lost:
		j.host.kernel.After(stepOutlastsLoss, j.step.end)
	default:
		j.step.end()
	}
}

func (s *step) end() {
	m := s.job.host
	s.stopJudging()
	m.survivors = without(m.survivors, s.survivor)
	m.steps = without(m.steps, s)
}

// searchStep responds as package stepstop does, which follows one step for all holds of its job.
func (p *process) searchStep(key ownership.Key, search node.StepSearch) []node.Survivor {
	if search.Begins {
		p.checkEarlyEnd(key)
	}
	at := slices.IndexFunc(p.steps, func(s *step) bool { return s.job.pid == search.Steps.RootPID })
	if at < 0 {
		return nil
	}
	s := p.steps[at]
	if search.Begins && !s.hasGotTerm {
		s.hasGotTerm = true
		p.notes.Say("the step of %s gets TERM", s.job)
		p.notes.Count(story.StepStopped)
		p.kernel.After(s.job.plan.TidiesFor, s.end)
	}
	if search.MayKill {
		p.kernel.After(p.dice.UpTo(commandDies), s.end)
	}
	return []node.Survivor{{PID: s.pid, Name: "step", IsOfStep: true}}
}

// checkEarlyEnd judges that no step is signalled while its job has the lease, or after it has released that.
func (p *process) checkEarlyEnd(key ownership.Key) {
	held, isKnown := p.node.Held(key)
	t := held.Term
	if !isKnown || t.SupersededBy != "" || t.Reason == ownership.Restarted {
		return
	}
	if t.State.IsHeld() || t.Reason == ownership.ReleasedByCaller {
		p.judge.Break("I5", "%s stops the step of %s, whose lease has not ended early", p.name, t.Holder.ID)
	}
}
