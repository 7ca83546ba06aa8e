package machine

import (
	"cmp"
	"context"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// family says where a job stands among the processes of its machine.
type family struct {
	id          ownership.Job // that it asks for; empty: a run outside any job
	ancestors   []*Job        // that have started it, the nearest first
	descendants []*Job

	hasPresentedKey bool // of a hold of its parent that was held or lost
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
		j.id = cmp.Or(j.id, ownership.Job(j.plan.Root), name) + "/" + name
	}
}

func (j *Job) followsAcquire() bool {
	return j.parent != nil && (j.parent.isAcquire() || j.parent.followsAcquire())
}

// sharedPID returns the id of the process that the plan names, or zero. It is above the id of any job.
func (j *Job) sharedPID() int {
	if j.plan.Process == "" {
		return 0
	}
	return math.MaxInt32 + int(crc32.ChecksumIEEE([]byte(j.plan.Process)))
}

// listCallers returns the process of the job and its ancestors.
func (j *Job) listCallers() []node.Process {
	callers := []node.Process{{PID: j.pid}}
	if shared := j.sharedPID(); shared != 0 && j.isAcquire() {
		callers = append(callers, node.Process{PID: shared})
	} else if shared != 0 {
		callers[0].PID = shared
	}
	for _, outer := range j.ancestors {
		callers = append(callers, node.Process{PID: outer.pid})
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

// checkNoUpgrade judges I1 for a job that begins to work: only a job that has asked for it has a shared lease.
func (j *Job) checkNoUpgrade() {
	if at := slices.IndexFunc(j.grants, (*judge.Grant).IsShared); at >= 0 && !j.plan.Shared {
		j.host.judge.Break("I1", "%s needs its scope alone, and works under %s, which is shared", j, j.grants[at])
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

// GiveBack asks the authority once to end the keep of a pipeline.
func (m *Machine) GiveBack(v story.GiveBack) {
	status, sentAt := m.process.node.Status(), m.agenda.Now()
	command := node.Command{
		ID:       m.dice.ULID(m.clocks.Now()),
		Session:  status.Session,
		Nonce:    status.Nonce,
		GiveBack: &node.GiveBackCommand{Scope: site.Scope(v.Scope), Lineage: v.Pipeline},
	}
	m.callAuthority(func(ctx context.Context, c *connection) func() {
		a, _ := c.conn.Do(ctx, command) // an error has no code
		return func() {
			if a.Code == lease.Done || a.Code == lease.AlreadyEnded {
				m.notes.Struck(v)
				m.notes.Say("%s is given back for %s", v.Scope, v.Pipeline)
				m.judge.AcknowledgeGiveBack(command.GiveBack.Scope, v.Pipeline, sentAt)
			}
		}
	})
}
