//go:build linux

package stepstop

import (
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// This file has one search, as both the sidecar and the helper of a job make it.

// signalStep sends the signals that are due, and returns what is left of the step. earlier are the processes of the
// last search. A process in signalled has had its TERM from somebody else. Reads of /proc can block.
func signalStep(search node.StepSearch, earlier []observe.Process, signalled []Sighting) []observe.Process {
	processes := followProcesses(earlier, search)
	if search.Begins {
		processes = append(processes, terminateStep(search, processes, signalled)...)
	}
	if search.MayKill {
		for _, p := range processes {
			_ = p.Kill() // the next search shows what is left
		}
	}
	return processes
}

// followProcesses returns those of the earlier searches that still run, with what they have started since.
func followProcesses(earlier []observe.Process, search node.StepSearch) (running []observe.Process) {
	for _, id := range earlier {
		if slices.Contains(running, id) {
			continue
		}
		if step, isAlive := readTree(id, search.Job); isAlive {
			running = append(running, selectNew(chooseStep(step), running, search.UID)...)
		}
	}
	return running
}

// terminateStep sends TERM to the processes of the running step that are not being stopped yet, and returns them.
func terminateStep(search node.StepSearch, stopping []observe.Process, signalled []Sighting) []observe.Process {
	r, isAlive := readRoot(search)
	if !isAlive {
		return nil
	}
	chosen := selectNew(chooseProcesses(r), stopping, search.UID)
	for i, seen := range toSightings(chosen) {
		if !slices.ContainsFunc(signalled, seen.isSameProcess) {
			_ = chosen[i].Signal(syscall.SIGTERM) // it may have ended
		}
	}
	return chosen
}

// selectNew leaves out the known processes, and those that this process may not signal for this user.
func selectNew(chosen, known []observe.Process, uid uint32) []observe.Process {
	return slices.DeleteFunc(chosen, func(p observe.Process) bool {
		return slices.Contains(known, p) || !maySignalFor(uid, p.PID)
	})
}

// maySignalFor keeps a privileged sidecar from signalling more than the user of the hold could.
func maySignalFor(uid uint32, pid int) bool {
	info, err := os.Stat(fmt.Sprintf("/proc/%d", pid))
	if err != nil || !observe.CanSignal(pid) {
		return false
	}
	stat, hasOwner := info.Sys().(*syscall.Stat_t)
	return uid == 0 || hasOwner && stat.Uid == uid
}

// Sighting names a process in the same way inside and outside its container.
type Sighting struct {
	PID       int    `json:"pid"` // in its innermost namespace
	StartTime uint64 `json:"start_time"`
	Name      string `json:"name"`
}

func (s Sighting) isSameProcess(other Sighting) bool {
	return s.PID == other.PID && s.StartTime == other.StartTime
}

func toSightings(processes []observe.Process) (all []Sighting) {
	for _, p := range processes {
		all = append(all, Sighting{PID: readInnermostPID(p.PID), StartTime: p.StartTime, Name: safetext.Visible(p.Name())})
	}
	return all
}
