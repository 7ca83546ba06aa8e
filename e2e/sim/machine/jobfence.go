package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A simulated call has a provider that only its own scope may use. This file judges what the gate would do with
// the same call to a provider that is open to all.

// checkJobFence judges I3 for each lease of a job that sends a call. The call must belong to every lease that a job
// inside or around it works under, or be refused.
func (p *process) checkJobFence(j *Job, key ownership.Key) {
	holds, lost := p.gate.ListJobHolds(key, func(ownership.Term) bool { return true })
	if lost != nil {
		return
	}
	for _, other := range j.host.jobs {
		isRelated := other == j || other.isProvenInside(j) || j.isProvenInside(other)
		if !isRelated || !other.isStillWorking() {
			continue
		}
		for _, g := range other.grants {
			if !slices.ContainsFunc(holds, func(t ownership.Term) bool { return t.Scope == g.Scope() }) {
				p.judge.Break("I3", "a call of %s does not belong to %s, under which %s works", j, g, other)
			}
		}
	}
}

// isProvenInside reports whether j has presented a key of other that the sidecar knew.
func (j *Job) isProvenInside(other *Job) bool { return j.parent == other && j.hasPresentedKey }

// isStillWorking reports whether a process of the job may send a call. The sidecar kills a command with its lease.
func (j *Job) isStillWorking() bool {
	if j.plan.Command {
		return j.command.under != nil && j.isCommandJudged()
	}
	return j.State == Working && !j.actor.Dead()
}
