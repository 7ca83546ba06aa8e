package node

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A detached hold has no supervisor. So if it ends early, its search stops the running step of its job, and the
// processes of that step count as survivors (DESIGN 4.13).

// StepSearch asks to stop the running step of a job, and for what is left of it.
type StepSearch struct {
	Job   ownership.Job
	UID   uint32 // of the hold
	Steps JobSteps
	// IsRootWatched says that the hold ends with the root of the steps, which therefore outlasts them.
	IsRootWatched bool
	// Begins says to choose the processes, and to send them TERM. Later searches only follow them, because a step that
	// starts later is a cleanup.
	Begins  bool
	Known   []Survivor // of the last search
	MayKill bool       // they have had their time
}

// StopPhase says how far the stop of a step has come.
type StopPhase string

// The phases. Without a stop it is empty.
const (
	StopDue   StopPhase = "due"   // no search has chosen the processes yet
	StopBegun StopPhase = "begun" // they have got TERM
)

// stepStop is zero unless the step of a hold is being stopped.
type stepStop struct {
	phase  StopPhase
	killAt boottime.Instant
}

// hasEndedEarly reports whether a hold that has just closed leaves a living job without its lease.
func (n *survivors) hasEndedEarly(h *hold) bool {
	if h.waitingRelease != nil { // the job has ended, and only an outage has delayed its release
		return false
	}
	if h.term.State == ownership.Lost {
		return true
	}
	extendsLease := func(other *hold) bool { return other.stage.isHeld() && other.request.isDetached() }
	return h.isTimeOver && !slices.ContainsFunc(n.holds.byLease[h.lease], extendsLease)
}

// onSuperseded stops the step while its job still has the lease, so that the job can clean up and release. It leaves
// out the first set after a restart, because the previous process may have done that already.
func (n *survivors) onSuperseded(h *hold) {
	if h.stage == open && h.waitingRelease == nil {
		n.stopStep(h)
	}
}

// stopStep begins to stop the running step of the job of h, if the sidecar or a helper knows the root of its steps.
func (n *survivors) stopStep(h *hold) {
	steps := h.request.Binding.Steps
	isRootKnown := steps.RootPID != 0 || steps.Helper != ""
	if !n.cfg.SearchesProcesses || !isRootKnown {
		return
	}
	if n.byHold[h] == nil {
		n.byHold[h] = &holdProcesses{}
	}
	p := n.byHold[h]
	killAt := min(n.fromNow(n.cfg.Budget.KillGrace), n.latestKillTime(h))
	if p.stop.phase != "" {
		killAt = min(killAt, p.stop.killAt)
	}
	p.stop = stepStop{phase: StopDue, killAt: killAt}
	n.startSearch(h)
}

// restoreStop continues the stop of the previous process. It does not know how much of the kill grace is left.
func (n *survivors) restoreStop(h *hold, phase StopPhase) {
	if phase == "" {
		return
	}
	n.byHold[h].stop = stepStop{phase: phase, killAt: n.fromNow(n.cfg.Budget.KillGrace)}
	n.timers.set(h, searchWork, n.now.Boot)
}

func (n *survivors) isStoppingStep(h *hold) bool {
	p := n.byHold[h]
	return p != nil && p.stop.phase != ""
}

// newStepSearch returns nil unless the step of h is being stopped.
func (n *survivors) newStepSearch(h *hold) *StepSearch {
	p := n.byHold[h]
	if p.stop.phase == "" {
		return nil
	}
	b := h.request.Binding
	s := &StepSearch{
		Job:           h.request.Job,
		UID:           h.request.UID,
		Steps:         b.Steps,
		IsRootWatched: b.IsStepsRootWatched(),
		Begins:        p.stop.phase == StopDue,
		Known:         selectStepProcesses(p.found),
	}
	isCleaningUp := h.stage.isHeld() && h.term.MayCleanUp // as under a run, it has until the end of the lease
	s.MayKill = !s.Begins && !isCleaningUp && n.hasPassed(p.stop.killAt)
	return s
}

// advanceStop follows a search. It reports whether the phase has changed.
func (p *holdProcesses) advanceStop(found []Survivor) bool {
	before := p.stop.phase
	switch {
	case before == StopDue && !p.beginsStop: // the search is older than the stop
	case len(selectStepProcesses(found)) == 0:
		p.stop = stepStop{}
	case before == StopDue:
		p.stop.phase = StopBegun
	}
	return p.stop.phase != before
}

func isOfStep(s Survivor) bool { return s.IsOfStep }

func selectStepProcesses(all []Survivor) []Survivor {
	return slices.DeleteFunc(slices.Clone(all), func(s Survivor) bool { return !isOfStep(s) })
}

// Root returns the process below which the steps run, or zero.
func (s JobSteps) Root() Process { return Process{PID: s.RootPID, StartTime: s.RootStart} }

// IsStepsRootWatched reports whether a detached hold ends with the root of its steps.
func (b Binding) IsStepsRootWatched() bool {
	return b.Steps.RootPID != 0 && b.Steps.Root() == b.WatchedProcess()
}

// WatchedProcess returns the process whose end also ends a detached hold, or zero.
func (b Binding) WatchedProcess() Process {
	return Process{PID: b.WatchedPID, StartTime: b.WatchedStart}
}
