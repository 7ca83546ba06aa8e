//go:build linux

package stepstop

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// process is what is known of one process, and of those below it.
type process struct {
	id      observe.Process
	session int
	// carriesJob says that it was started with the id of the job.
	carriesJob bool
	// carriesOtherJob says that it was started with the id of a job that is neither a part of this one nor around it.
	carriesOtherJob bool
	// isFork says that it has not called exec, as a subshell. Its environment then lacks what its parent has exported.
	isFork      bool
	isShell     bool
	isForgeyard bool
	children    []process
}

// root is the process below which the steps run.
type root struct {
	process
	// isWatched says that the lease ends with it.
	isWatched bool
	// isForeign says that it is not known to be the script that has acquired the lease.
	isForeign bool
	// isInit says that it is the first process of its PID namespace, and so adopts the daemons.
	isInit bool
	// entered are the processes that were started in that namespace from outside, as by `docker exec`.
	entered []process
}

// A shell that has exported the id of a job does not show it. The commands that it has started since do.

func (p process) hasCommandOfJob() bool {
	return slices.ContainsFunc(p.children, func(child process) bool { return child.carriesJob })
}

// runsOtherJob reports whether the commands of a shell belong to another job.
func (p process) runsOtherJob() bool {
	isOtherCommand := func(child process) bool { return child.carriesOtherJob && !child.isFork }
	return !p.hasCommandOfJob() && slices.ContainsFunc(p.children, isOtherCommand)
}

// isScript tells the script of a job from its runner, and from the script of another job.
func (r root) isScript() bool {
	switch {
	case r.isWatched || r.isInit:
		return false
	case r.carriesJob:
		return true
	case r.isForeign:
		return r.isShell && !r.carriesOtherJob && r.hasCommandOfJob()
	}
	return r.isShell
}

// chooseProcesses returns the processes to stop, parents first. In that order, no shell sees its command end and starts the
// next one.
func chooseProcesses(r root) (chosen []observe.Process) {
	if r.isScript() {
		return chooseStep(r.process)
	}
	for _, child := range r.children {
		isAdoptedDaemon := r.isInit && child.session != r.session
		if !isAdoptedDaemon {
			chosen = append(chosen, chooseBelowRunner(child)...)
		}
	}
	for _, p := range r.entered {
		chosen = append(chosen, chooseBelowRunner(p)...)
	}
	return chosen
}

// chooseBelowRunner takes the topmost processes that carry the id as steps. A runner may give each its own session.
func chooseBelowRunner(p process) (chosen []observe.Process) {
	if p.isForgeyard {
		return nil
	}
	if p.carriesJob {
		return chooseStep(p)
	}
	for _, child := range p.children {
		chosen = append(chosen, chooseBelowRunner(child)...)
	}
	return chosen
}

// chooseStep returns a step and what still belongs to it.
func chooseStep(step process) []observe.Process { return chooseInSession(step, step.session, true) }

func chooseInSession(p process, session int, isOfJob bool) (chosen []observe.Process) {
	isDaemon := p.session != session
	if isDaemon || p.isForgeyard { // an inner run decides by itself when its command ends
		return nil
	}
	if isOfJob {
		chosen = append(chosen, p.id)
	}
	for _, child := range p.children {
		isSubshell := isOfJob && child.isFork && !child.runsOtherJob()
		chosen = append(chosen, chooseInSession(child, session, child.carriesJob || isSubshell)...)
	}
	return chosen
}
