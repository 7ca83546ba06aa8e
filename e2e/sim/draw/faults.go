package draw

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// slowestSync is the longest sync of a slow disk. A commit can wait for another sync before its own.
const slowestSync = 3500 * time.Millisecond

// target is where and when a fault strikes.
type target struct {
	at        time.Duration
	job       job
	authority story.Authority
}

// drawFaults draws faults, in bursts around one job.
func (a *generator) drawFaults() {
	kinds := someOf(a, 2+a.IntN(4), slices.DeleteFunc(story.Faults(), func(v story.Verb) bool { return v == story.Prioritize{} }))
	kinds = append(kinds, oneOf[story.Verb](a, story.Crash{}, story.Partition{}, story.Delay{}, story.ForceRelease{}))
	for range 4 + a.IntN(10) {
		t := a.drawTarget()
		for range 1 + a.IntN(5) {
			f := a.drawFault(oneOf(a, kinds...), t)
			if story.Subject(f) == t.job.Job {
				t.at = max(t.at, t.job.at)
			}
			a.addLine(t.at, f)
			t.at += a.UpTo(oneOf(a, 50*time.Millisecond, 2*time.Second, 15*time.Second))
		}
	}
}

// drawPriorities draws new priorities soon after jobs have started, when their queues are longest.
func (a *generator) drawPriorities() {
	for range a.IntN(8) {
		j := oneOf(a, a.jobs...)
		a.addLine(min(j.at+a.UpTo(3*time.Second), a.busy), story.Prioritize{
			Scope:    oneOf(a, j.Scopes...),
			Priority: oneOf(a, 0, 0, 1, 63),
		})
	}
}

func (a *generator) drawTarget() target {
	j := oneOf(a, a.jobs...)
	at := j.at + oneOf(a, -a.UpTo(time.Second), a.UpTo(100*time.Millisecond), a.UpTo(j.duration()), a.UpTo(j.duration()), j.duration())
	n := a.nodes[slices.IndexFunc(a.nodes, func(n story.Node) bool { return n.Name == j.On })]
	site := slices.IndexFunc(a.authorities, func(s story.Authority) bool { return s.Name == n.Authority })
	return target{at: min(max(at, 0), a.busy), job: j, authority: a.authorities[site]}
}

// drawFault fills in a verb of that kind.
func (a *generator) drawFault(kind story.Verb, t target) story.Verb {
	node := t.job.On
	d := a.drawDuration()
	switch kind.(type) {
	case story.Lose:
		return story.Lose{Node: node, For: d}
	case story.Delay:
		return story.Delay{Node: node, For: d, By: a.drawDuration()}
	case story.Repeat:
		return story.Repeat{Node: node, For: d, After: a.drawDuration()}
	case story.Partition:
		return story.Partition{Node: node, For: d + a.drawDuration(), Answers: a.OneIn(3)}
	case story.Kill:
		return story.Kill{Job: t.job.Job, Term: a.OneIn(3)}
	case story.Pause:
		return story.Pause{Job: t.job.Job, For: d}
	case story.ForceRelease:
		return story.ForceRelease{Scope: t.job.Scopes[0], Accept: a.OneIn(4)}
	case story.Revoke:
		return story.Revoke{Node: node, For: d}
	}
	return a.machineFault(kind, t)
}

func (a *generator) machineFault(kind story.Verb, t target) story.Verb {
	node := t.job.On
	d := a.drawDuration()
	switch kind.(type) {
	case story.Crash:
		return story.Crash{Node: node, For: d / 2, Writes: drawValueOrZero(a, 2, 1+a.IntN(8))}
	case story.Restart:
		return story.Restart{Node: node, For: d / 4, TTL: drawValueOrZero(a, 4, oneOf(a, 10*time.Second, 15*time.Second))}
	case story.PowerCut:
		return story.PowerCut{Node: node, For: d}
	case story.SlowDisk:
		return story.SlowDisk{Node: node, For: d + drawValueOrZero(a, 3, a.drawDuration()), Each: drawValueOrZero(a, 2, a.UpTo(slowestSync))}
	case story.FullDisk:
		return story.FullDisk{Node: node, For: d}
	case story.Wipe:
		return story.Wipe{Node: node, Cache: a.OneIn(3)}
	case story.Freeze:
		return story.Freeze{Node: node, For: d}
	case story.Sleep:
		return story.Sleep{Node: node, For: d}
	case story.Drift:
		return story.Drift{Node: node, Percent: oneOf(a, -8, -8, -3, 8)}
	case story.StepClock:
		return story.StepClock{Node: node, For: d, By: a.drawClockStep()}
	case story.Clone:
		return story.Clone{Node: node, For: d + a.drawDuration(), Beside: a.OneIn(2)}
	case story.BreakHook:
		return story.BreakHook{Node: node, For: d, Slow: drawValueOrZero(a, 2, a.drawDuration())}
	}
	return a.authorityFault(kind, t)
}

func (a *generator) authorityFault(kind story.Verb, t target) story.Verb {
	name, replica := t.authority.Name, a.IntN(t.authority.Replicas)
	d := a.drawDuration()
	switch kind.(type) {
	case story.CrashReplica:
		return story.CrashReplica{Authority: name, Replica: replica, For: d}
	case story.FreezeReplica:
		return story.FreezeReplica{Authority: name, Replica: replica, For: d}
	case story.SlowStore:
		if a.OneIn(2) {
			return story.SlowStore{Authority: name, For: d, By: a.UpTo(2 * slowestSync), Commits: true}
		}
		return story.SlowStore{Authority: name, For: d, By: a.UpTo(700 * time.Millisecond)}
	case story.FailStore:
		return story.FailStore{Authority: name, For: d}
	case story.StepStoreClock:
		return story.StepStoreClock{Authority: name, By: a.drawClockStep()}
	case story.Restore:
		a.addLine(max(t.at-2*d, 0), story.Dump{Authority: name})
		return story.Restore{Authority: name, Failover: a.OneIn(3), MaxTTL: drawValueOrZero(a, 3, 15*time.Second)}
	}
	panic("no way to draw " + story.Name(kind))
}

// drawClockStep returns by how much a clock is set, forward or back.
func (a *generator) drawClockStep() time.Duration {
	most := oneOf(a, time.Second, 30*time.Second, 2*time.Hour)
	return a.UpTo(2*most) - most
}
