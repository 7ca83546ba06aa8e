package supervise

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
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
		if !wasTold || !hasSignal(pid, caughtSignals, syscall.SIGTERM) {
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
		if err == nil && group == g.group && !hasSignal(pid, ignoredSignals, sig) {
			g.told[pid] = readProgram(pid)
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
	untold := observe.ScanDescendants(os.Getpid(), spared)
	for _, pid := range untold {
		g.terminateProcess(pid)
	}
	g.resumeIfAwaitingTerminal()
	return len(untold) > 0
}

func (g *Group) terminateProcess(pid int) {
	g.told[pid] = readProgram(pid)
	_ = unix.Kill(pid, unix.SIGTERM) // it may have ended in between
}

// forgetEndedPrograms forgets the processes that have ended, or run another program by now.
func (g *Group) forgetEndedPrograms() {
	for pid, program := range g.told {
		if readProgram(pid) != program {
			delete(g.told, pid)
		}
	}
}

// HasShell reports whether a shell runs in the process group of the command. An interactive shell has a
// group of its own.
func (g *Group) HasShell() bool {
	shells := []string{"sh", "ash", "bash", "busybox", "dash", "ksh", "ksh93", "mksh", "zsh"}
	return slices.ContainsFunc(g.RemainingPIDs(), func(pid int) bool {
		group, err := unix.Getpgid(pid)
		return err == nil && group == g.group && slices.Contains(shells, filepath.Base(readProgram(pid)))
	})
}

// readProgram returns "" for a process that has ended, or belongs to another user.
func readProgram(pid int) string {
	program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return program
}

// Fields of /proc/PID/status (proc_pid_status(5)).
const (
	caughtSignals  = "SigCgt:"
	ignoredSignals = "SigIgn:"
)

// hasSignal reports whether a set of signals of a process has sig.
func hasSignal(pid int, field string, sig syscall.Signal) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // it may have ended
	for line := range strings.Lines(string(status)) {
		if text, ok := strings.CutPrefix(line, field); ok {
			mask, err := strconv.ParseUint(strings.TrimSpace(text), 16, 64)
			return err == nil && mask&(1<<(sig-1)) != 0
		}
	}
	return false
}
