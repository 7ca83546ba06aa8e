package draw

import (
	"cmp"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useJobsWithSteps draws jobs that have more than one lease or key on their machine.
func (a *generator) useJobsWithSteps() {
	for range 1 + a.IntN(2) {
		a.acquireSideBySide(oneOf(a, a.jobs...))
	}
	if withGrace := a.listNodesWithLongGrace(); len(withGrace) > 0 {
		a.cutOffNestedJobs(oneOf(a, withGrace...))
	}
}

// acquireSideBySide draws two jobs of one pipeline on one machine. Their steps ask for the scopes of both.
func (a *generator) acquireSideBySide(beside job) {
	pipeline, scopes := fmt.Sprint("q", len(a.lines)), someOf(a, 2, a.scopes)
	for i, own := range scopes {
		j := a.extraJob(beside.at+a.UpTo(2*time.Second), own.Name)
		j.On, j.Pipeline = beside.On, pipeline
		if i == 0 || !a.OneIn(3) {
			a.holdByAcquire(&j)
		}
		a.addJob(j)
		for range 1 + a.IntN(2) {
			step := a.nestedJob(j, oneOf(a, scopes...).Name)
			step.Calls, step.Wait = 1, a.UpTo(10*time.Second)
			step.Keyless = !step.Awaited && j.Acquire > 0
			a.addJob(step)
		}
	}
}

func (a *generator) holdByAcquire(j *job) {
	j.Acquire = oneOf(a, 5*time.Second, time.Minute, time.Minute)
	j.Command = false
	j.Keyless = a.OneIn(3)
}

// cutOffNestedJobs draws commands with a lease or a key inside or around them, and an outage of their
// node that its grace outlasts.
func (a *generator) cutOffNestedJobs(node story.Node) {
	at, ttl := a.begin+a.UpTo(a.busy-a.begin), cmp.Or(node.TTL, 15*time.Second)
	cutAt := min(at+time.Second+a.UpTo(3*time.Second), a.busy)
	a.addLine(cutAt, story.Partition{Node: node.Name, For: ttl + 10*time.Second + a.UpTo(25*time.Second)})

	publisher := a.addJob(a.longCommand(at, node.Name, ttl))
	key := publisher.Job + "-key"
	a.addLine(at, story.Run{Job: key, On: node.Name, Key: key, Each: ttl, Inside: publisher.Job, Awaited: true})

	outer := a.longCommand(at, node.Name, ttl)
	inner := a.longCommand(at, node.Name, ttl)
	inner.Job = outer.Job + "-step"
	inner.Inside = outer.Job
	inner.Awaited = true
	wanted := inner.Scopes[0]
	switch a.IntN(5) {
	case 0:
		a.holdByAcquire(&outer)
		wanted = outer.Scopes[0]
	case 1:
		a.holdByAcquire(&inner)
	case 2: // a program with a hold of its own
		inner.Command = false
	case 3:
		wanted = outer.Scopes[0]
	}
	a.addJob(outer)
	a.addJob(inner)
	a.addJob(a.extraJob(cutAt+a.UpTo(10*time.Second), wanted))
}

// longCommand returns a run that works for about a ttl. Most have a scope of their own, so that no
// queue delays them beyond the outage.
func (a *generator) longCommand(at time.Duration, node string, ttl time.Duration) job {
	s := oneOf(a, a.scopes...)
	if !a.OneIn(5) {
		s = story.Scope{Name: fmt.Sprint("test-account:t", len(a.lines)), Reconcile: a.OneIn(5)}
		a.addLine(0, s)
	}
	j := a.extraJob(at, s.Name)
	j.On = node
	j.Command = true
	j.Calls = 1
	j.Each = 0
	j.Rest = ttl
	return j
}
