package draw

import (
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

const delegatedScope = "custom:object"

// useDelegation adds a scope that may be delegated, and loops of short jobs on it. Each loop begins shortly
// before a fault of the story, and may meet one of its own.
func (a *generator) useDelegation() {
	faults := slices.DeleteFunc(slices.Clone(a.lines), func(l story.Line) bool {
		_, isFault := story.Lasts(l.Do)
		return !isFault || l.At < a.begin+5*time.Second || l.At > a.busy
	})
	a.addLine(0, story.Scope{Name: delegatedScope, Delegate: oneOf(a, 4*time.Second, 30*time.Second)})
	for i, fault := range someOf(a, min(len(faults), 4), faults) {
		at := fault.At - time.Second - a.UpTo(4*time.Second)
		loop := a.addLoop(at, "loop"+strconv.Itoa(i))
		if a.OneIn(2) {
			a.deployAroundLoop(at, loop)
		}
		for k := range a.IntN(3) {
			a.addLine(at+time.Second+a.UpTo(3*time.Second), a.drawLoopDisturbance(loop, "rival"+strconv.Itoa(i)+strconv.Itoa(k)))
		}
	}
}

// addLoop adds short jobs of one node that follow each other. The last one may be long.
func (a *generator) addLoop(at time.Duration, name string) story.Run {
	loop := story.Run{
		Job:     name,
		On:      oneOf(a, a.nodes...).Name,
		Scopes:  []string{delegatedScope},
		Wait:    5 * time.Second,
		Loop:    oneOf(a, 3, 5, 8, 20),
		Pause:   200 * time.Millisecond,
		Calls:   1 + a.IntN(2),
		Each:    a.UpTo(300 * time.Millisecond),
		Rest:    drawValueOrZero(a, 2, a.drawDuration()),
		Command: a.OneIn(2),
		Early:   a.OneIn(8),
	}
	loop.Bound = !loop.Command && a.OneIn(4)
	a.addLine(at, loop)
	if a.OneIn(3) {
		a.addLine(at+a.UpTo(4*time.Second), story.Run{Job: name + "-inner", On: loop.On, Scopes: loop.Scopes, Inside: name, Calls: 2})
	}
	return loop
}

// deployAroundLoop draws a build before a loop, and older builds on the same node while the loop has
// the delegation. Only the authority knows that they are outdated.
func (a *generator) deployAroundLoop(at time.Duration, loop story.Run) {
	newer := story.Run{Job: loop.Job + "-newer", On: loop.On, Scopes: loop.Scopes, Wait: 5 * time.Second, Calls: 1}
	newer.Ordinal = 2 + int(at/time.Second)
	a.addLine(max(at-time.Second, a.begin), newer)

	for i := range 3 { // one of them is likely to come between two uses
		older := newer
		older.Job = loop.Job + "-older" + strconv.Itoa(i)
		older.Ordinal = newer.Ordinal - 1
		older.Wait = 0
		a.addLine(at+time.Second+a.UpTo(4*time.Second), older)
	}
}

func (a *generator) drawLoopDisturbance(loop story.Run, name string) story.Verb {
	rival := story.Run{
		Job:    name,
		On:     oneOf(a, a.nodes...).Name,
		Scopes: loop.Scopes,
		Wait:   oneOf(a, 0, time.Minute, time.Minute),
		Calls:  2,
	}
	return oneOf[story.Verb](a,
		rival, rival, rival,
		story.Crash{Node: loop.On, For: a.UpTo(time.Second), Writes: a.IntN(6)},
		story.Restart{Node: loop.On, For: a.UpTo(time.Second)},
		story.Partition{Node: loop.On, For: a.drawDuration(), Answers: a.OneIn(2)},
		story.Delay{Node: loop.On, For: 5 * time.Second, By: a.UpTo(4 * time.Second), Only: drawValueOrZero(a, 2, []string{"release"})},
		story.FullDisk{Node: loop.On, For: a.UpTo(time.Second)},
		story.ForceRelease{Scope: delegatedScope},
		story.FreezeScopes{Pattern: "acme/custom:*", For: a.drawDuration()},
		story.Drain{Scope: delegatedScope, For: a.drawDuration()},
		story.Reserve{Name: name, Scope: delegatedScope, Job: name, For: 5 * time.Second},
	)
}
