//go:build linux

package stepstop

import (
	"slices"
	"sync"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Stopper stops steps for a sidecar. Use NewStopper.
type Stopper struct {
	helpers *helpers

	mu sync.Mutex
	// stopping has the processes that the last search of each job has found. The holds of a job share them, so that
	// each process gets one TERM, and each hold waits for all of them.
	stopping map[jobKey][]observe.Process
}

type jobKey struct {
	uid uint32
	job ownership.Job
}

func NewStopper(c clock.Clock) *Stopper {
	return &Stopper{helpers: newHelpers(c), stopping: map[jobKey][]observe.Process{}}
}

// Search sends the signals that are due, and returns what is left of the step of a hold. The sidecar searches first,
// so that a helper which is dead or frozen delays none of its signals. Search blocks for that helper, and for reads
// of /proc.
func (s *Stopper) Search(hold ownership.Key, search node.StepSearch) (left []node.Survivor) {
	own := s.searchVisible(search)
	for _, p := range own {
		left = append(left, node.Survivor{Process: node.Process(p), Name: safetext.Visible(p.Name()), IsOfStep: true})
	}
	if search.Steps.Helper == "" {
		return left
	}
	return append(left, s.helpers.searchInJob(hold, search, toSightings(own))...)
}

// searchVisible stops the processes that the sidecar may inspect.
func (s *Stopper) searchVisible(search node.StepSearch) []observe.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := jobKey{search.UID, search.Job}
	earlier := slices.Clone(s.stopping[key])
	for _, known := range search.Known { // after a restart, only the node has them
		if !known.IsOfHelper {
			earlier = append(earlier, observe.Process(known.Process))
		}
	}
	processes := signalStep(search, earlier, nil)
	if len(processes) == 0 {
		delete(s.stopping, key)
	} else {
		s.stopping[key] = processes
	}
	return processes
}
