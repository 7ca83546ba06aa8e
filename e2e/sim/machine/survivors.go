package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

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
	w.eachJudgedSurvivor(func(_ *survivor, judged *judge.Survivor) {
		if judged.Grant.LeaseID() == id {
			judged.CheckSilenceClaim(w.name, claim)
		}
	})
}

func (w *watch) checkNoSurvivorIsReset(under *judge.Grant) {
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
		return n.Lease == g.LeaseID() && (n.State == ownership.Owned || n.State == ownership.Uncertain)
	})
}
