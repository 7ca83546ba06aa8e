package supervise

import (
	"maps"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// Terminate sends TERM to all processes. Call it again until Done is closed: a process can miss a
// signal that arrives while it starts another program, and new processes have not got one. A
// program that handles TERM gets it only if it was not told to end before, because many take the
// second signal as an order to stop without tidying up. What such a program starts after the first call
// is its cleanup, and gets no TERM while the program runs. Terminate reports whether it has reached a new one.
func (g *Group) Terminate() (reachedNew bool) {
	toldBefore := maps.Clone(g.told)
	g.forgetEndedPrograms()
	for _, pid := range g.listPIDsWithoutCleanup(toldBefore) {
		_, wasTold := g.told[pid]
		if !wasTold || !observe.CatchesSignal(pid, syscall.SIGTERM) {
			g.terminateProcess(pid)
		}
		reachedNew = reachedNew || !wasTold
	}
	g.terminated = true
	g.resumeIfAwaitingTerminal()
	return reachedNew
}

// listPIDsWithoutCleanup is RemainingPIDs without what the handlers of TERM have started. A process that was
// told before, even as another program, is older than the cleanup.
func (g *Group) listPIDsWithoutCleanup(toldBefore map[int]string) []int {
	remaining := g.RemainingPIDs()
	cleaning := g.listCleaningPIDs()
	if len(cleaning) == 0 {
		return remaining
	}
	others := g.listPIDsExceptCleanup(cleaning)
	return slices.DeleteFunc(remaining, func(pid int) bool {
		_, wasTold := toldBefore[pid]
		return !wasTold && !slices.Contains(others, pid)
	})
}

// listCleaningPIDs lists the programs that handle the TERM of an earlier Terminate.
func (g *Group) listCleaningPIDs() (pids []int) {
	if !g.terminated {
		return nil
	}
	for pid := range g.told {
		isInnerSupervisor := g.inner && pid == g.pid // it adopts orphans, and starts nothing
		if !isInnerSupervisor && observe.CatchesSignal(pid, syscall.SIGTERM) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// listPIDsExceptCleanup is RemainingPIDs without these processes and their descendants. It also leaves out the
// helpers, because each may work for one of them.
func (g *Group) listPIDsExceptCleanup(cleaning []int) []int {
	g.mu.Lock()
	spared := slices.Concat(cleaning, g.earlier, []int{g.watcher})
	g.mu.Unlock()
	pids := observe.ListDescendants(os.Getpid(), spared)
	if g.listHelpers == nil {
		return pids
	}
	// The helpers are listed second, so none that was found above is missing.
	others := observe.ListDescendants(os.Getpid(), slices.Concat(spared, g.listHelpers()))
	return slices.DeleteFunc(pids, func(pid int) bool { return !slices.Contains(others, pid) })
}

// NoteTold records that the process group of the command gets a signal to end. Processes in other groups
// do not get it, and a shell makes those in the background ignore INT.
func (g *Group) NoteTold(sig syscall.Signal) {
	for _, pid := range g.RemainingPIDs() {
		group, err := unix.Getpgid(pid)
		if err == nil && group == g.group && !observe.IgnoresSignal(pid, sig) {
			g.told[pid] = observe.Program(pid)
		}
	}
}

// TerminateUntold is Terminate for the processes that nothing has told to end. It spares the descendants of
// those that were told, because they may be their cleanup.
func (g *Group) TerminateUntold() (reachedNew bool) {
	g.forgetEndedPrograms()
	untold := g.listPIDsExceptCleanup(slices.Collect(maps.Keys(g.told)))
	for _, pid := range untold {
		g.terminateProcess(pid)
	}
	g.resumeIfAwaitingTerminal()
	return len(untold) > 0
}

func (g *Group) terminateProcess(pid int) {
	g.told[pid] = observe.Program(pid)
	sendSignal(unix.SIGTERM, pid)
}

// forgetEndedPrograms forgets the processes that have ended, or run another program by now.
func (g *Group) forgetEndedPrograms() {
	for pid, program := range g.told {
		if observe.Program(pid) != program {
			delete(g.told, pid)
		}
	}
}

// HasShell reports whether a shell runs in the process group of the command. An interactive shell has a
// group of its own.
func (g *Group) HasShell() bool {
	return slices.ContainsFunc(g.RemainingPIDs(), func(pid int) bool {
		group, err := unix.Getpgid(pid)
		return err == nil && group == g.group && observe.IsShell(pid)
	})
}
