package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/scope"
)

// awaitPoll is the pause between two checks of a job for the end of the jobs that it awaits.
const awaitPoll = 300 * time.Millisecond

// Awaited lists the jobs inside j that have to end before it does.
func (j *Job) Awaited() []*Job { return slices.DeleteFunc(slices.Clone(j.awaited), (*Job).Ended) }

// IsInside reports whether j runs inside other, at any depth.
func (j *Job) IsInside(other *Job) bool {
	return j.parent != nil && (j.parent == other || j.parent.IsInside(other))
}

// WaitsForEndedJob reports whether a job that has ended still occupies a lease that j is to share with a
// job around it. That lasts until it has released, and until its last process has ended.
func (j *Job) WaitsForEndedJob(s scope.Scope) bool {
	if j.parent == nil {
		return false
	}
	isOccupied := func(g *judge.Grant) bool {
		settles := func(other *Job) bool { return other.isSettling && slices.Contains(other.grants, g) }
		return g.Scope() == s && (g.HasSurvivors() || slices.ContainsFunc(j.host.jobs, settles))
	}
	return slices.ContainsFunc(j.parent.grants, isOccupied) || j.parent.WaitsForEndedJob(s)
}

// checkSoleUser judges I1 for a job that begins to work: whoever else acts under its leases is a job that it
// runs inside.
func (j *Job) checkSoleUser() {
	for _, g := range j.grants {
		for _, other := range j.host.jobs {
			switch {
			case other == j || !other.actsUnder(g) || other.IsInside(j):
			case j.IsInside(other):
				j.host.notes.Count(story.LeaseShared)
			default:
				j.host.judge.Break("I1", "%s and %s work side by side under %s", other, j, g)
			}
		}
	}
}

// actsUnder reports whether the job has begun to work, and its command runs or its calls pass under g.
func (j *Job) actsUnder(g *judge.Grant) bool {
	i, p := slices.Index(j.grants, g), j.host.process
	if i < 0 || j.State == Waiting {
		return false
	}
	if j.command.under != nil && j.isCommandJudged() {
		return true
	}
	sends := func(c *call) bool { return c.job == j && c.grant == g && c.isSending() }
	return !p.Dead() && (slices.ContainsFunc(p.calls, sends) || p.watch.admits(j.keys[i]))
}

// lineageAtNode returns the lineage that the sidecar has given to a job, which may be nil.
func (j *Job) lineageAtNode() string {
	if j == nil || len(j.keys) == 0 {
		return ""
	}
	held, _ := j.host.process.node.Held(j.keys[0])
	return held.Lineage
}
