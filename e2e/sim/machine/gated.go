package machine

import (
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
)

// gated is what a job remembers that has asked for the grace, and has no command to pause.
type gated struct {
	deadline     boottime.Instant // the hard deadline of its last news
	releaseWaits bool             // its sidecar has rejected the release of its suspended hold
}

func (j *Job) isGated() bool {
	hasCommand := j.plan.Command && !j.plan.Bound
	return j.isAcquire() || j.plan.Gated && !hasCommand
}

// followVerdict lets a gated job wait beyond its hard deadline.
func (j *Job) followVerdict(n holdStatus) {
	if !j.isGated() || j.State == Waiting {
		return
	}
	wasSuspended := j.gated.deadline != 0 && j.host.clocks.hasPassed(j.gated.deadline)
	j.gated.deadline = n.deadline
	if n.lost && j.State == Done { // the response to its release says so
		j.State = Lost
		j.host.notes.Say("%s is %s", j, Lost)
	}
	if n.anyEnded {
		return
	}
	j.deadline.set(max(n.deadline, n.grace.until))
	if n.owned {
		j.continueGated(wasSuspended)
	}
}

func (j *Job) continueGated(wasSuspended bool) {
	if wasSuspended {
		j.host.notes.Count(story.GatedResumed)
	}
	if j.gated.releaseWaits {
		j.gated.releaseWaits = false
		j.release()
	}
}

// deferRelease repeats the release after the verdict, as the keeper does.
func (j *Job) deferRelease() {
	j.succeeded, j.gated.releaseWaits = false, true
	j.host.notes.Say("the release of %s waits for the authority", j)
	j.host.notes.Count(story.ReleaseWaited)
}
