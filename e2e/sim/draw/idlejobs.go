package draw

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useIdleJobs confines the jobs of one node, and lets some commands idle or bypass their sidecar. It also draws scopes
// of its own, whose run meets faults of that node before or after its only write.
func (a *generator) useIdleJobs() {
	host := oneOf(a, a.nodes...).Name
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Node:
			if v.Name == host {
				v.Confines = true
				v.Fences = false
				v.OlderCommand = a.OneIn(6)
			}
			a.lines[i].Do = v
		case story.Run:
			if v.Command && v.Loop == 0 {
				v.Idles = drawValueOrZero(a, 4, a.UpTo(5*time.Second))
				v.Bypasses = a.OneIn(8)
			}
			a.lines[i].Do = v
		case story.Restart:
			v.Older = a.OneIn(5)
			a.lines[i].Do = v
		}
	}
	for i := range 3 {
		a.drawIdleJob(host, fmt.Sprint("environment:idle", i))
	}
}

func (a *generator) drawIdleJob(host, scopeName string) {
	a.drawDefaultScope(scopeName)
	start := a.begin + a.UpTo(a.busy-a.begin-20*time.Second)
	holder := a.extraJob(start, scopeName)
	holder.On = host
	holder.Command = true
	holder.Idles = a.UpTo(16 * time.Second)
	holder.Bypasses = a.OneIn(3)
	holder.Calls = a.IntN(2)
	holder.Each = a.UpTo(time.Second)
	holder.Rest = 15 * time.Second
	a.addJob(holder)
	next := a.extraJob(start+time.Second, scopeName)
	next.Job += "i"
	next.Patient = true
	a.addJob(next)

	at := start + time.Second + a.UpTo(5*time.Second)
	if a.OneIn(4) {
		a.addLine(at, story.Restart{Node: host, For: a.UpTo(time.Second), Older: true})
		at += a.UpTo(6 * time.Second)
	}
	a.addLine(at, oneOf[story.Verb](a,
		story.Restart{Node: host, For: a.UpTo(2 * time.Second)},
		story.Crash{Node: host, For: a.UpTo(2 * time.Second), Writes: a.IntN(4)},
		story.FullDisk{Node: host, For: a.UpTo(5 * time.Second)},
	))
	at += a.UpTo(6 * time.Second)
	if a.OneIn(3) {
		a.addLine(at, story.PowerCut{Node: host, For: a.drawDuration()})
		return
	}
	a.addLine(at, story.Kill{Job: holder.Job, Term: !a.OneIn(3)})
}
