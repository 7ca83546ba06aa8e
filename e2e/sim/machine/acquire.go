package machine

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// family says where a job stands among the processes of its machine.
type family struct {
	id          ownership.Job // that it asks for; empty: a run outside any job
	ancestors   []*Job        // that have started it, the nearest first
	descendants []*Job
}

func (j *Job) isAcquire() bool { return j.plan.Acquire > 0 }

// joinFamily gives a new job its id, as `forgeyard run` and `forgeyard acquire` do. Only a job that works
// can have started another one.
func (j *Job) joinFamily() {
	if j.parent != nil {
		j.id = cmp.Or(j.parent.id, ownership.Job(j.parent.plan.Job))
	}
	if j.parent != nil && j.parent.State == Working {
		j.ancestors = append([]*Job{j.parent}, j.parent.ancestors...)
	}
	for _, outer := range j.ancestors {
		outer.descendants = append(outer.descendants, j)
	}
	if j.isAcquire() && !j.followsAcquire() {
		name := ownership.Job(j.plan.Job)
		j.id = cmp.Or(j.id, name) + "/" + name
	}
}

func (j *Job) followsAcquire() bool {
	return j.parent != nil && (j.parent.isAcquire() || j.parent.followsAcquire())
}

// listCallers returns the process of the job and its ancestors.
func (j *Job) listCallers() []node.Binding {
	callers := []node.Binding{{PID: j.pid}}
	for _, outer := range j.ancestors {
		callers = append(callers, node.Binding{PID: outer.pid})
	}
	return callers
}

// releaseOtherHolds ends what `forgeyard release` finds beside the holds of its own acquire. It judges
// that all of that belongs to the same job.
func (j *Job) releaseOtherHolds(s *stream) {
	caller, lineage := j.asReleaser(), j.lineageAtNode()
	for _, key := range s.node.Keys() {
		held, _ := s.node.Held(key)
		isCandidate := held.Binding.Until != 0 && lease.PartOf(held.Lineage, lineage) && !slices.Contains(j.keys, key)
		switch {
		case !isCandidate:
		case !caller.Owns(held.Job, held.Term.Lease):
			j.host.notes.Count(story.OtherJobSpared)
		case held.Job.Root() != j.id.Root():
			j.host.judge.Break("I1", "%s releases the hold of %s, which is another job", j, held.Term.Holder.ID)
		default:
			s.handleEvent(node.Release{Hold: key})
		}
	}
}

// asReleaser returns what the last step knows. Without the variables it has the id of its CI job.
func (j *Job) asReleaser() ownership.Releaser {
	if j.plan.Keyless {
		return ownership.Releaser{Job: j.id.Root()}
	}
	caller := ownership.Releaser{Job: j.id}
	for _, l := range j.leases {
		caller.Leases = append(caller.Leases, l.id)
	}
	return caller
}
