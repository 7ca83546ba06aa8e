package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// remoteCommand is the command of `forgeyard run --via`. Its Job is the process beside the sidecar. The command runs on
// another machine, so no fault of this one stops it. Its clock is as slow as the rules allow.
type remoteCommand struct {
	job       *Job
	under     []*judge.Grant
	deadline  boottime.Instant // of the hold, from which the last permit was made
	permitEnd time.Duration    // true time
}

// startRemoteCommand returns a function that reports whether the command still runs.
func (j *Job) startRemoteCommand(under []*judge.Grant) (isRunning func() bool) {
	c := &remoteCommand{job: j, under: under}
	j.command.remote = c
	j.host.remoteCommands = append(j.host.remoteCommands, c)
	c.extendPermit(j.holdStatus.deadline)
	return c.isRunning
}

func (c *remoteCommand) isRunning() bool {
	return c != nil && slices.Contains(c.job.host.remoteCommands, c)
}

func (c *remoteCommand) extendPermit(deadline boottime.Instant) {
	if deadline <= c.deadline {
		return
	}
	m := c.job.host
	left := deadline.Sub(m.clocks.Boot())
	end := m.agenda.Now() + left
	c.deadline = deadline
	c.permitEnd = max(c.permitEnd, end)
	m.agenda.After(left+m.dice.UpTo(commandDies), func() {
		if c.permitEnd == end && c.isRunning() {
			m.notes.Say("the last permit of %s is over", c.job)
			m.notes.Count(story.PermitEnded)
			c.end()
		}
	})
}

func (c *remoteCommand) end() {
	c.job.host.remoteCommands = without(c.job.host.remoteCommands, c)
	c.job.command.under = nil
}

// passOnStatus gives the command a permit. It reports false if the job has ended instead.
func (j *Job) passOnStatus(n holdStatus) bool {
	c := j.command.remote
	if !c.isRunning() {
		return true
	}
	hasEarlierDeadline := n.deadline < c.deadline
	mustEnd := n.anyEnded || n.isReleasing || n.superseded
	switch {
	case j.plan.CutOff && (mustEnd || hasEarlierDeadline):
		j.Kill()
		return false
	case n.isReleasing:
		j.giveUp()
		return false
	case n.owned:
		c.extendPermit(n.deadline)
	}
	return true
}

// killRemoteCommand calls gone when the job exits. Its command runs on, unless it hears of the end.
func (j *Job) killRemoteCommand(gone func()) {
	if j.State == Killed || j.plan.CutOff {
		j.command.under = nil
		gone()
		return
	}
	j.host.kernel.After(j.host.dice.UpTo(commandDies), func() {
		j.command.remote.end()
		j.host.notes.Count(story.RemoteEndReported)
		j.callSidecar(func(s *stream) { s.handleEvent(node.RemoteWorkEnded{Hold: s.key}) })
		gone()
	})
}

// ReleaseByOther releases the last scope of a job that works, as `forgeyard release` or release_on_stop does.
func (j *Job) ReleaseByOther() {
	p := j.host.process
	p.After(0, func() {
		if j.State == Working && p.isServing() {
			key := j.keys[len(j.keys)-1]
			p.handleEvent(node.Cancelled{Hold: key})
			p.handleEvent(node.Release{Hold: key})
		}
	})
}

// checkRemoteCommands judges I5 without any exemption.
func (m *Machine) checkRemoteCommands() {
	for _, c := range m.remoteCommands {
		for _, g := range c.under {
			if g.IsInvalid() {
				m.judge.Acts(g, c.job.plan.Job, "runs its command on another machine")
			}
		}
	}
}

// checkNoRemoteCommand judges a claim that nothing acts under a lease.
func (m *Machine) checkNoRemoteCommand(leaseID, claim string) {
	for _, c := range m.remoteCommands {
		for _, g := range c.under {
			if g.LeaseID() == leaseID {
				m.judge.Break("I5", "%s %s, while the command of %s runs under %s on another machine", m.name, claim, c.job, g)
			}
		}
	}
}
