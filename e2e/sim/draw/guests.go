package draw

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// steadyTime is the time without an alarm after which a sidecar relies on its hardware clock again, and some more.
const steadyTime = 70 * time.Second

// pauseGuests makes every node a virtual machine, and pauses those of some jobs.
//
// A sidecar may give up its witness after three alarms in quick succession, and nothing is promised then. So a node
// gets at most two faults at a time, and then a rest.
func (a *generator) pauseGuests() {
	var failovers []time.Duration
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Node:
			v.Guest = true
			a.lines[i].Do = v
		case story.Failover, story.Restore:
			failovers = append(failovers, line.At)
		}
	}
	restsUntil := map[string]time.Duration{}
	for at := a.begin; at < a.busy; at += a.UpTo(steadyTime) {
		t := a.drawTarget()
		if len(failovers) > 0 && a.OneIn(2) { // the database may forget the successor
			t.at = max(oneOf(a, failovers...)-a.drawDuration(), 0)
		}
		if t.at < restsUntil[t.job.On] {
			continue
		}
		restsUntil[t.job.On] = a.disturbGuest(t.job.On, t.at) + steadyTime
	}
}

// disturbGuest draws one or two faults, and returns when the last one ends.
func (a *generator) disturbGuest(node string, at time.Duration) (end time.Duration) {
	if a.OneIn(8) {
		wild := story.SetHardwareClock{Node: node, By: time.Hour, For: a.drawDuration()}
		a.addLine(at, wild)
		return at + wild.For
	}
	for range 1 + a.IntN(2) {
		if a.OneIn(4) {
			a.addLine(at, story.SetHardwareClock{Node: node, By: oneOf(a, 3*time.Second, time.Hour)})
		} else {
			at = a.pauseGuest(node, at)
		}
		at += a.UpTo(oneOf(a, 50*time.Millisecond, 2*time.Second))
	}
	return at
}

// pauseGuest returns when the machine wakes up. Its authority may be out of reach then.
func (a *generator) pauseGuest(node string, at time.Duration) (wake time.Duration) {
	pause := story.PauseMachine{Node: node, For: a.drawDuration() + drawValueOrZero(a, 2, 20*time.Second)}
	a.addLine(at, pause)
	if a.OneIn(2) {
		a.addLine(at, story.Partition{Node: node, For: pause.For + a.drawDuration()})
	}
	return at + pause.For
}
