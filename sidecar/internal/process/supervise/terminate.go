package supervise

import (
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// Terminate sends TERM to all processes. Call it again until Done is closed: a process can miss a
// signal that arrives while it starts another program, and new processes have not got one. A
// program that handles TERM gets it only if it was not told to end before, because many take the
// second signal as an order to stop without tidying up. Terminate reports whether it has reached a new one.
func (g *Group) Terminate() (reachedNew bool) {
	g.forgetEndedPrograms()
	for _, pid := range g.RemainingPIDs() {
		_, wasTold := g.told[pid]
		if !wasTold || !observe.CatchesSignal(pid, syscall.SIGTERM) {
			g.terminateProcess(pid)
		}
		reachedNew = reachedNew || !wasTold
	}
	g.resumeIfAwaitingTerminal()
	return reachedNew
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
	g.mu.Lock()
	spared := append(slices.Clone(g.earlier), g.watcher)
	g.mu.Unlock()
	for pid := range g.told {
		spared = append(spared, pid)
	}
	untold := observe.ListDescendants(os.Getpid(), spared)
	for _, pid := range untold {
		g.terminateProcess(pid)
	}
	g.resumeIfAwaitingTerminal()
	return len(untold) > 0
}

func (g *Group) terminateProcess(pid int) {
	g.told[pid] = observe.Program(pid)
	_ = unix.Kill(pid, unix.SIGTERM) // it may have ended in between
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
