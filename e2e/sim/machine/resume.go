package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// dependencies is what a paused command relies on beside its own leases.
type dependencies struct {
	suspended bool           // by its sidecar, which has not been confirmed since
	ended     []*judge.Grant // of the holds inside and around it that have ended meanwhile
	attempts  []*attempt     // inside it, that were in progress when it was paused
}

func isHeldState(s ownership.State) bool { return s == ownership.Owned || s == ownership.Uncertain }

// followSuspensions notes which holds end inside and around a suspended one. It must see the gate as it
// was before w.
func (p *process) followSuspensions(w *node.Work) {
	for _, j := range p.jobs {
		if j.State == Waiting { // it has no command yet, and may still get leases of its own
			continue
		}
		n := &j.pause.needs
		n.suspended = n.suspended || len(j.keys) > 0 && slices.Contains(w.Suspend, j.keys[0])
		if !n.suspended {
			continue
		}
		for _, other := range slices.Concat(j.ancestors, j.descendants) {
			n.ended = append(n.ended, p.listEndingGrants(other, w)...)
		}
		n.suspended = w.Trust == nil || p.clocks.hasPassed(w.Trust.Deadline)
	}
}

// listEndingGrants returns the grants of those holds of a job that w ends.
func (p *process) listEndingGrants(j *Job, w *node.Work) (ending []*judge.Grant) {
	for i, g := range j.grants {
		ends := func(e node.Entry) bool { return e.Term.Key == j.keys[i] && !isHeldState(e.Term.State) }
		if isHeldState(p.gate.Term(j.keys[i]).State) && slices.ContainsFunc(w.Publish, ends) {
			ending = append(ending, g)
		}
	}
	return ending
}

// noteAttempts notes the executions that the pause of j interrupts.
func (j *Job) noteAttempts() {
	for _, inner := range j.descendants {
		if a := inner.attempt; a != nil && inner.State == Working && j.host.Site.IsAttemptInProgress(a.id) {
			j.host.notes.Count(story.KeyPaused)
			j.pause.needs.attempts = append(j.pause.needs.attempts, a)
		}
	}
}

// isPausedFromOutside reports whether a run around j has paused its command, and j with it.
func (j *Job) isPausedFromOutside() bool {
	return slices.ContainsFunc(j.ancestors, func(outer *Job) bool { return outer.State == Working && outer.pause.active })
}

// checkNeeds judges a command that resumes: no lease and no key inside or around it is another's.
func (j *Job) checkNeeds() {
	n := j.pause.needs
	j.pause.needs = dependencies{}
	for _, g := range n.ended {
		j.host.judge.Acts(g, j.plan.Job, "resumes its command")
	}
	for _, a := range n.attempts {
		if a.job.State == Working && !j.host.Site.IsAttemptInProgress(a.id) {
			j.host.judge.Break(judge.Acknowledged, "%s resumes its command, and the key %s of %s is no longer in progress",
				j, a.job.plan.Key, a.job)
		}
	}
}
