//go:build linux

package stepstop

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Stopper stops steps. The zero value is ready for use.
type Stopper struct {
	mu sync.Mutex
	// stopping has the processes that the last search of each job has found. The holds of a job share them, so that
	// each process gets one TERM, and each hold waits for all of them.
	stopping map[jobKey][]observe.Process
}

type jobKey struct {
	uid uint32
	job ownership.Job
}

// Search sends the signals that are due, and returns what is left of the step. Reads of /proc can block.
func (s *Stopper) Search(search node.StepSearch) (left []node.Survivor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := jobKey{search.UID, search.Job}
	processes := followProcesses(s.stopping[key], search)
	if search.Begins {
		processes = append(processes, terminateStep(search, processes)...)
	}
	s.rememberProcesses(key, processes)
	for _, p := range processes {
		left = append(left, node.Survivor{PID: p.PID, StartTime: p.StartTime, Name: safetext.Visible(p.Name()), IsOfStep: true})
		if search.MayKill {
			_ = p.Kill() // the next search shows what is left
		}
	}
	return left
}

func (s *Stopper) rememberProcesses(key jobKey, processes []observe.Process) {
	if len(processes) == 0 {
		delete(s.stopping, key)
		return
	}
	if s.stopping == nil {
		s.stopping = map[jobKey][]observe.Process{}
	}
	s.stopping[key] = processes
}

// followProcesses returns those of the earlier searches that still run, with what they have started since.
func followProcesses(earlier []observe.Process, search node.StepSearch) (running []observe.Process) {
	earlier = slices.Clone(earlier)
	for _, known := range search.Known { // after a restart, only the node has them
		earlier = append(earlier, observe.Process{PID: known.PID, StartTime: known.StartTime})
	}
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
func terminateStep(search node.StepSearch, stopping []observe.Process) []observe.Process {
	r, isAlive := readRoot(search)
	if !isAlive {
		return nil
	}
	chosen := selectNew(chooseProcesses(r), stopping, search.UID)
	for _, p := range chosen {
		_ = p.Signal(syscall.SIGTERM) // it may have ended
	}
	return chosen
}

// selectNew leaves out the known processes, and those that the sidecar may not signal for this user.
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
