package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// confinement is what decides whether a job may have written, beside its calls.
type confinement struct {
	hasIdled       bool
	hasTriedBypass bool
	hasNestedJob   bool
	hasGap         bool // a job in its network has bypassed the sidecar
}

// isConfinedRun reports whether the job is a `forgeyard run` whose command has no network but the sidecar.
func (j *Job) isConfinedRun() bool {
	isLocalRun := j.isFromCLI() && !j.isAcquire() && !j.plan.Relayed
	return isLocalRun && j.host.settings.Confines
}

// findNetworkOwner returns the outermost confined run around j, or else j.
func (j *Job) findNetworkOwner() *Job {
	for _, outer := range slices.Backward(j.ancestors) {
		if outer.isConfinedRun() {
			return outer
		}
	}
	return j
}

func (j *Job) reportsBypass() bool {
	return j.isConfinedRun() && j.findNetworkOwner() == j && !j.host.settings.OlderCommand
}

func (j *Job) hasBypassToReport() bool { return j.isConfinedRun() && j.findNetworkOwner().hasGap }

// noteNestedJob leaves j out of the judge of idle jobs, because what a job inside it does may count for its leases.
func (j *Job) noteNestedJob() {
	j.hasNestedJob = true
	j.noteDoubt()
}

// noteConfinement tells the judges of a job that begins to work what it may have written already.
func (j *Job) noteConfinement() {
	isDevice := func(g *judge.Grant) bool { return g.Scope().Kind() == scope.Device }
	hasDevice := slices.ContainsFunc(j.grants, isDevice)
	isProvable := j.reportsBypass() && j.parent == nil && !j.host.process.isOlder
	for _, g := range j.grants {
		switch {
		case hasDevice || j.hasBypassToReport():
			g.NoteSent()
		case isProvable && !j.hasNestedJob:
			g.NoteIdleRun()
		}
	}
}

// noteDoubt follows anything that the node has to count as a write.
func (j *Job) noteDoubt() {
	for _, g := range j.grants {
		g.NoteDoubt()
	}
}

// noteKilledCommand follows the end of the last process of a command that has not ended by itself.
func (j *Job) noteKilledCommand() {
	if j.isConfinedRun() {
		for i, g := range j.command.under {
			g.NoteConfinedKill(j.command.names[i])
		}
	}
}

// idle lets the job do nothing for a while.
func (j *Job) idle() {
	j.calling = true
	j.actor.After(j.plan.Idles, func() {
		j.hasIdled = true
		j.calling = false
		j.doNextStep()
	})
}

func (j *Job) hasBypassStep() bool { return j.plan.Bypasses && j.isConfinedRun() && !j.hasTriedBypass }

// bypassSidecar is what the run of a job does with a connection to Docker: it waits until the sidecar has stored that.
func (j *Job) bypassSidecar() {
	j.noteDoubt()
	if j.host.settings.OlderCommand {
		j.finishBypass(nil)
		return
	}
	j.callSidecar(func(s *stream) {
		s.storeBypass(j.findNetworkOwner(), func(err error) {
			j.actor.After(0, func() { j.finishBypass(err) })
		})
	})
}

// storeBypass does not call stored if the process ends first. The job then asks the next one.
func (p *process) storeBypass(run *Job, stored func(error)) {
	if p.isOlder {
		stored(nil)
		return
	}
	e := node.ReportBypass{Hold: run.keys[0]}
	p.last = p.readStepTime(e)
	work := p.node.Step(p.last, e)
	if work.Answer.Err != nil || len(work.Write.Changes) == 0 {
		p.applyWork(&work, nil)
		stored(work.Answer.Err)
		return
	}
	p.applyWork(&work, stored)
}

// finishBypass passes the connection, unless the report has failed.
func (j *Job) finishBypass(err error) {
	if j.hasTriedBypass || j.State != Working || j.command.under == nil {
		return
	}
	j.hasTriedBypass = true
	j.calling = true
	j.pauseAfterCall()
	if err != nil {
		j.host.notes.Say("%s may not bypass its sidecar: %v", j, err)
		return
	}
	j.host.notes.Say("%s bypasses its sidecar", j)
	j.host.notes.Count(story.SidecarBypassed)
	owner := j.findNetworkOwner()
	owner.hasGap = true
	for _, other := range j.host.jobs {
		if other.State == Working && other.isConfinedRun() && other.findNetworkOwner() == owner {
			for _, g := range other.grants {
				g.NoteSent()
			}
		}
	}
}

// applyOlderChange stores a change as a sidecar of 0.9 does. That keeps the Bypass of a cover only until it rewrites it.
func (c *Cache) applyOlderChange(change node.Change) {
	switch v := change.(type) {
	case node.Nonce: // its first write
		c.HasStartMarker = false
	case node.Cover:
		v.Bypass = node.BypassUnknown
		change = v
	}
	c.Apply(change)
}
