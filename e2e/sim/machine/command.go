package machine

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// commandDies bounds the time from KILL until nothing of a command is left.
const commandDies = 400 * time.Millisecond

// command is work that no proxy sees.
type command struct {
	stream        *stream        // that it was started with; nil: it has not started
	under         []*judge.Grant // while it runs
	names         []string       // of its effects: the ids of those leases
	limit         boottime.Instant
	startedAt     time.Duration
	isTerminating bool // it has got TERM
	forgotten     bool // its sidecar has lost the record of its hold
}

// announceCommand names the work to the sidecar, and starts the command when that is stored.
func (j *Job) announceCommand() {
	j.callSidecar(func(s *stream) {
		n, _ := s.node.Notice(s.key)
		s.handleEventThen(node.Attach{Hold: s.key, Binding: j.binding("deploy")}, func(err error) {
			j.actor.After(0, func() { j.startCommand(s, listTerms(&n), err) })
		})
	})
}

func (j *Job) startCommand(s *stream, under []ownership.Term, err error) {
	if j.State != Working || j.command.stream != nil {
		return
	}
	if err != nil || j.host.clocks.hasPassed(j.holdStatus.deadline) {
		j.finishWork()
		return
	}
	j.host.notes.Say("%s starts its command", j)
	j.command.stream, j.command.startedAt = s, j.host.agenda.Now()
	for _, t := range under {
		g := j.host.judge.Grant(t.Lease, t.Epoch)
		g.Began(t.Lease)
		j.command.under, j.command.names = append(j.command.under, g), append(j.command.names, t.Lease)
	}
	j.doNextStep()
}

// endCommand lets the command end by itself.
func (j *Job) endCommand() {
	for i, g := range j.command.under {
		g.Answered(j.command.names[i])
	}
	if j.plan.Early {
		j.leaveCommandSurvivor(func() {})
	}
	j.command.under = nil
}

// terminateCommand lets the command of a lease that has ended early tidy up, for its kill grace and until
// the last deadline. It reports false if the command has to be killed at once.
func (j *Job) terminateCommand() bool {
	clocks := &j.host.clocks
	isRunning := j.State == Working && j.command.under != nil && !j.pause.active
	if j.plan.TidiesFor == 0 || !isRunning || clocks.hasPassed(j.deadline.at) {
		return false
	}
	j.command.isTerminating = true
	j.setFinalState(Lost)
	j.deadline.set(min(j.deadline.at, clocks.Boot().Add(j.host.budget().KillGrace)))
	j.actor.After(j.plan.TidiesFor, func() {
		if j.command.under == nil { // it was killed before it had finished
			j.giveUp()
			return
		}
		j.host.notes.Count(story.CommandTidied)
		j.endCommand()
		j.callSidecar(func(s *stream) { s.handleEvent(node.Release{Hold: s.key}) })
		j.actor.After(10*time.Millisecond, j.giveUp)
	})
	return true
}

// killCommand calls gone when nothing of the command is left.
func (j *Job) killCommand(gone func()) {
	if j.command.under == nil {
		gone()
		return
	}
	j.host.kernel.After(j.host.dice.UpTo(commandDies), func() {
		j.host.notes.Say("the command of %s is killed", j)
		if j.pause.active && j.command.under != nil && j.host.clocks.hasPassed(j.pause.deadline) {
			j.host.notes.Count(story.PausedKilled)
		}
		if j.plan.Calls%2 == 0 { // its supervisors wait for a survivor, and keep their connection open
			j.leaveCommandSurvivor(gone)
			j.command.under = nil
			return
		}
		j.leaveCommandSurvivor(func() {})
		j.command.under = nil
		gone()
	})
}

// isCommandJudged reports whether I5 is promised for the command. A job that is paused cannot kill its
// command at the last deadline that its sidecar has named. The sidecar does, if it was told of the
// processes, and has not ended or been paused too. A paused command does nothing.
func (j *Job) isCommandJudged() bool {
	if j.pause.active {
		return false
	}
	sidecar := j.command.stream.process
	if !j.host.clocks.hasPassed(j.command.limit) {
		return true
	}
	sidecarCouldKill := !sidecar.Dead() && sidecar.pausedUntil < j.command.startedAt
	return !j.plan.Unkillable && sidecarCouldKill
}

// listChildren lists the processes that a job has started. Its command has the negative of its pid.
func (j *Job) listChildren() []node.Binding {
	if j.command.under == nil {
		return nil
	}
	return []node.Binding{{PID: -j.pid}}
}

func (m *Machine) commandRuns(b node.Binding) bool {
	j := m.findJob(-b.PID)
	return j != nil && j.command.under != nil
}
