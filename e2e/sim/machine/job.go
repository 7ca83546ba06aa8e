package machine

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// State is how a job stands.
type State string

// The states. A job that is neither waiting nor working has ended.
const (
	Waiting State = "waiting"
	Working State = "working"
	Done    State = "done"
	Refused State = "refused"
	Lost    State = "lost"
	Killed  State = "killed"
)

// Job is a caller of the sidecar.
type Job struct {
	State   State
	EndedAt time.Duration
	SentOn  func()       // is called when the job is refused with other-site; may be nil
	Refusal lease.Reason // in the last response to its request

	host    *Machine
	plan    story.Run
	purpose lease.Purpose
	actor   *agenda.Actor
	pid     int
	lineage string
	parent  *Job // that it runs inside
	heir    *Job
	awaited []*Job   // that run inside it
	attempt *attempt // nil: it has no key
	family

	startedAt  time.Duration
	grants     []*judge.Grant // that it works under
	isSettling bool           // it has done its work, and releases later
	succeeded  bool           // its sidecar has taken that with its release, and not acknowledged it yet

	stream     *stream
	holdStatus // the last
	deadline   alarm
	callsLeft  int // calls
	calling    bool
	command    command
	pause      pause
	gated      gated
	check      check
}

// Run starts a job. related is the job that it runs inside or after, or nil.
func (m *Machine) Run(plan story.Run, related *Job) *Job {
	plan.Bound = plan.Bound || plan.Acquire > 0 // it has no stream either
	j := &Job{
		State:     Waiting,
		host:      m,
		plan:      plan,
		purpose:   lease.Work,
		actor:     m.kernel.Spawn(),
		pid:       m.agenda.NewNumber(),
		lineage:   cmp.Or(plan.Pipeline, plan.Job),
		callsLeft: plan.Calls,
	}
	if plan.Resets {
		j.purpose, j.plan.Bound = lease.Clean, true
	}
	j.startedAt = m.agenda.Now()
	j.deadline = alarm{clocks: &m.clocks, actor: j.actor, onDue: j.onDeadline}
	j.pause.due = alarm{clocks: &m.clocks, actor: j.actor, onDue: j.updatePause}
	switch {
	case m.kernel.Dead() || len(plan.Scopes)+len(plan.Any) == 0 && plan.Key == "":
		j.setFinalState(Refused)
		return j
	case related != nil && plan.After != "":
		related.heir, j.lineage = j, cmp.Or(related.lineage, j.lineage)
	case related != nil:
		j.parent, j.lineage = related, ""
	}
	j.joinFamily()
	if plan.Awaited && j.parent != nil && j.parent.State == Working {
		m.notes.Count(story.NestedAwaited)
		j.parent.awaited = append(j.parent.awaited, j)
	}
	m.jobs = append(m.jobs, j)
	if plan.Key != "" {
		m.startAttempt(j)
	} else {
		j.actor.After(0, j.connect)
	}
	return j
}

// Jobs lists those of which something still runs.
func (m *Machine) Jobs() []*Job { return m.jobs }

// Host returns the machine of the job.
func (j *Job) Host() *Machine { return j.host }

// Plan returns the line of the story that has started the job.
func (j *Job) Plan() *story.Run { return &j.plan }

func (m *Machine) findJob(pid int) *Job {
	if i := slices.IndexFunc(m.jobs, func(j *Job) bool { return j.pid == pid }); i >= 0 {
		return m.jobs[i]
	}
	return nil
}

// String returns the name of the job.
func (j *Job) String() string { return j.plan.Job }

// Ended reports whether the job neither waits nor works.
func (j *Job) Ended() bool { return j.State != Waiting && j.State != Working }

func (j *Job) setFinalState(s State) {
	if !j.Ended() {
		j.State, j.EndedAt = s, j.host.agenda.Now()
		j.host.notes.Say("%s is %s", j, s)
	}
}

// connect opens a stream to a process that the job has none to. The next process calls it again.
func (j *Job) connect() {
	p := j.host.process
	isConnected := j.stream != nil && j.stream.process == p
	if !p.isServing() || j.plan.Key != "" || isConnected {
		return
	}
	if j.plan.Bound && j.State == Waiting && j.stream != nil { // its one call has failed
		j.giveUp()
		return
	}
	j.stream, j.succeeded = &stream{process: p, job: j}, false
	j.callSidecar((*stream).open)
	switch {
	case j.State == Done:
		j.release()
	case j.State == Working:
		j.doNextStep()
	}
}

// callSidecar lets the sidecar do something, unless it ends first.
func (j *Job) callSidecar(do func(*stream)) {
	s := j.stream
	s.After(time.Millisecond, func() {
		if s.isServing() {
			do(s)
		}
	})
}

func (j *Job) onHoldStatus(from *stream, n holdStatus) {
	if from != j.stream || j.command.isTerminating {
		return
	}
	if n.endedEarly && j.terminateCommand() {
		return
	}
	claimed := j.offered
	j.holdStatus = n
	if n.deadline != 0 && (j.State != Waiting || n.owned) {
		j.deadline.set(n.deadline)
	}
	j.updatePause()
	j.followVerdict(n)
	switch {
	case j.State == Done && !n.allReleased:
	case j.State == Done && n.unstored:
		j.giveUp()
	case j.State == Done || n.anyEnded:
		j.acknowledgeSuccess()
		j.giveUp()
	case j.State == Waiting && n.owned:
		j.beginWork()
	case j.State == Waiting && n.offered != "" && n.offered != claimed:
		j.callSidecar(func(s *stream) { s.handleEvent(node.Claim{Hold: s.key}) })
	}
}

// giveUp ends a job that has no hold any more.
func (j *Job) giveUp() {
	if j.State == Waiting {
		j.setFinalState(Refused)
		if j.elsewhere && j.SentOn != nil {
			j.SentOn()
		}
	}
	j.setFinalState(Lost)
	j.actor.Die()
	j.killCommand(j.exit)
}

// Kill kills the job. It reports false if the job has exited before.
func (j *Job) Kill() bool {
	if j.actor.Dead() {
		return false
	}
	j.setFinalState(Killed)
	j.actor.Die()
	if s := j.stream; s != nil && s != j.command.stream { // its supervisors share only the first connection
		s.After(time.Millisecond, s.close)
	}
	j.killCommand(j.exit)
	return true
}

// Pause stops the job. It reports false if the job has exited before.
func (j *Job) Pause(d time.Duration) bool {
	j.actor.StandStill(d)
	return !j.actor.Dead()
}

// exit follows the end of the last process of the job.
func (j *Job) exit() {
	j.host.jobs = without(j.host.jobs, j)
	if s := j.stream; s != nil {
		s.After(time.Millisecond, s.close)
	}
	if p := j.host.process; j.plan.Bound && !j.isAcquire() {
		p.After(time.Millisecond, func() { p.abandonAll(j.binding("")) })
	}
}

// abandonAll ends the holds that are bound to a process.
func (p *process) abandonAll(b node.Binding) {
	for _, key := range p.node.Keys() {
		if held, _ := p.node.Held(key); held.Binding == b {
			p.handleEvent(node.Abandon{Hold: key})
		}
	}
}
