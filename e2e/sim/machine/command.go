package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// commandDies bounds the time from KILL until nothing of a command is left.
const commandDies = 400 * time.Millisecond

// command is work that no proxy sees.
type command struct {
	stream           *stream        // that it was started with; nil: it has not started
	under            []*judge.Grant // while it runs
	names            []string       // of its effects: the ids of those leases
	remote           *remoteCommand // nil: it runs on the machine of its sidecar
	limit            boottime.Instant
	limitBudget      lease.Budget // of the process whose heartbeat has given the limit
	startedAt        time.Duration
	isTerminating    bool // it has got TERM
	hasStoredRelease bool // its run has left the release for the next sidecar
	forgotten        bool // its sidecar has lost the record of its hold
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
	lacksPermit := j.plan.Via && !j.holdStatus.owned
	if err != nil || lacksPermit || j.host.clocks.hasPassed(j.holdStatus.deadline) {
		j.finishWork()
		return
	}
	j.host.notes.Say("%s starts its command", j)
	j.command.stream, j.command.startedAt = s, j.host.agenda.Now()
	for _, t := range under {
		j.command.under = append(j.command.under, j.host.judge.Grant(t.Lease, t.Epoch))
		j.command.names = append(j.command.names, t.Lease)
	}
	isRunning := func() bool { return j.host.commandRuns(node.Process{PID: -j.pid}) }
	if j.plan.Via {
		isRunning = j.startRemoteCommand(j.command.under)
	}
	for i, g := range j.command.under {
		g.BeganCommand(j.command.names[i], isRunning)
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
	if j.command.remote != nil {
		j.command.remote.end()
	}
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
		ending := node.Ending{RemoteEnded: j.plan.Via, Bypassed: j.hasBypassToReport()}
		j.callSidecar(func(s *stream) { s.handleEvent(node.Release{Hold: s.key, Ending: ending}) })
		j.actor.After(10*time.Millisecond, j.giveUp)
	})
	return true
}

// killCommand calls gone when nothing of the command is left.
func (j *Job) killCommand(gone func()) {
	if !j.command.hasStoredRelease {
		j.noteDoubt() // its run sends no release, and a daemon of the machine may still work for it
	}
	if j.command.under == nil {
		gone()
		return
	}
	if j.plan.Via {
		j.killRemoteCommand(gone)
		return
	}
	j.host.kernel.After(j.host.dice.UpTo(commandDies), func() {
		j.host.notes.Say("the command of %s is killed", j)
		j.noteKilledCommand()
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
// processes, and has not ended or been paused too. A paused command does nothing. After a pause of the
// whole machine, both kill it late.
func (j *Job) isCommandJudged() bool {
	if j.pause.active || j.host.isOverdueByPause(j.command.limit, j.command.limitBudget) {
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
func (j *Job) listChildren() []node.Process {
	if j.command.under == nil || j.plan.Via {
		return nil
	}
	return []node.Process{{PID: -j.pid}}
}

func (m *Machine) commandRuns(b node.Process) bool {
	j := m.findJob(-b.PID)
	return j != nil && j.command.under != nil
}

// reportTimeout is how long a sidecar may take to find and report a survivor, beyond the kill grace.
const reportTimeout = 1500 * time.Millisecond

// survivor is a process of a command or a reset hook that no signal ends, such as one that sudo has started.
type survivor struct {
	pid      int
	of       string                      // names it for notes
	isIn     func(node.ProcessTree) bool // whether a search of this tree finds it
	judged   []*judge.Survivor           // one for each lease; none if no sidecar can know of it
	closedAt time.Duration               // when its hold was first seen to be lost or released
}

// leaveSurvivor lets s live for a time under some leases. Then it calls ended.
func (m *Machine) leaveSurvivor(s *survivor, under []*judge.Grant, lasts time.Duration, ended func()) {
	s.pid = m.agenda.NewNumber()
	for _, g := range under {
		s.judged = append(s.judged, g.Outlives())
	}
	m.survivors = append(m.survivors, s)
	m.notes.Say("a process of %s lives on", s.of)
	m.notes.Count(story.ProcessSurvived)
	m.kernel.After(lasts, func() {
		m.notes.Say("the last process of %s ends", s.of)
		s.stopJudging()
		m.survivors = without(m.survivors, s)
		ended()
	})
}

func (s *survivor) stopJudging() {
	for _, judged := range s.judged {
		judged.End()
	}
	s.judged = nil
}

// forgetSurvivors stops judging the survivors, because the only record of their holds is lost.
func (m *Machine) forgetSurvivors() {
	for _, s := range m.survivors {
		s.stopJudging()
	}
	for _, j := range m.jobs {
		j.command.forgotten = j.command.stream != nil
	}
}

// leaveCommandSurvivor calls ended at once if the command leaves none.
func (j *Job) leaveCommandSurvivor(ended func()) {
	under := j.command.under
	if j.plan.Outlives == 0 || under == nil {
		ended()
		return
	}
	if j.command.forgotten {
		under = nil
	}
	isIn := func(t node.ProcessTree) bool { return t.Supervisor.PID == j.pid }
	j.host.leaveSurvivor(&survivor{of: j.plan.Job, isIn: isIn}, under, j.plan.Outlives, ended)
}

func (p *process) leaveHookSurvivor(r *reset) {
	if r.outlives == 0 {
		return
	}
	variable := node.ResetHookVariable(r.grant.LeaseID())
	isIn := func(t node.ProcessTree) bool { return t.Variable == variable }
	p.leaveSurvivor(&survivor{of: "the reset hook on " + p.name, isIn: isIn}, []*judge.Grant{r.grant}, r.outlives, func() {})
}

// searchProcesses responds to a search as the kernel would. A command whose job is dead is being killed already.
func (p *process) searchProcesses(s node.Search) {
	var found []node.Survivor
	for _, tree := range s.Trees {
		if j := p.findJob(tree.Supervisor.PID); j != nil && j.command.under != nil {
			found = append(found, node.Survivor{PID: -j.pid, Name: "deploy"})
		}
	}
	for _, r := range p.resets {
		if r.key == s.Hold {
			found = append(found, node.Survivor{PID: -1, Name: "reset"})
		}
	}
	for _, alive := range p.survivors {
		if slices.ContainsFunc(s.Trees, alive.isIn) {
			found = append(found, node.Survivor{PID: alive.pid, Name: "sudo"})
		}
	}
	if s.Step != nil {
		found = append(found, p.searchStep(s.Hold, *s.Step)...)
	}
	p.postEvent(node.Searched{Hold: s.Hold, Survivors: found})
}

// eachJudgedSurvivor calls f for each lease of each survivor.
func (m *Machine) eachJudgedSurvivor(f func(*survivor, *judge.Survivor)) {
	for _, s := range m.survivors {
		for _, judged := range s.judged {
			f(s, judged)
		}
	}
}

// checkSilenceClaim judges a command that says that nothing acts under a lease.
func (w *watch) checkSilenceClaim(c *node.Command) {
	var id, claim string
	switch {
	case c.Release != nil:
		id, claim = c.Release.Lease, "sends a receipt"
	case c.Cleaned != nil:
		id, claim = c.Cleaned.Lease, "reports a reset"
	case c.Account != nil:
		id, claim = c.Account.Lease, "sends an account"
	case c.Result != nil && c.Result.Survivors != "":
		w.notes.Count(story.SurvivorReported)
	}
	w.checkNoRemoteCommand(id, claim)
	w.eachJudgedSurvivor(func(_ *survivor, judged *judge.Survivor) {
		if judged.Grant.LeaseID() == id {
			judged.CheckSilenceClaim(w.name, claim)
		}
	})
}

func (w *watch) checkNoSurvivorIsReset(under *judge.Grant) {
	w.checkNoRemoteCommand(under.LeaseID(), "starts a reset hook")
	w.eachJudgedSurvivor(func(_ *survivor, judged *judge.Survivor) {
		if judged.IsResetBy(under) {
			judged.CheckSilenceClaim(w.name, "starts a reset hook")
		}
	})
}

// noteSurvivorContact follows an undisturbed heartbeat. since is when the one before it was sent, or zero.
func (w *watch) noteSurvivorContact(since time.Duration) {
	w.eachJudgedSurvivor(func(s *survivor, judged *judge.Survivor) {
		if s.closedAt == 0 && !w.holdsLease(judged.Grant) {
			s.closedAt = w.agenda.Now()
		}
		if s.closedAt != 0 && since >= s.closedAt+w.budget.KillGrace+reportTimeout && !w.settings.NoResults {
			judged.NoteContact()
		}
	})
}

// holdsLease reports whether a caller still has the lease.
func (w *watch) holdsLease(g *judge.Grant) bool {
	return slices.ContainsFunc(w.node.Keys(), func(key ownership.Key) bool {
		n, _ := w.node.Notice(key)
		return n.Lease == g.LeaseID() && n.State.IsHeld()
	})
}
