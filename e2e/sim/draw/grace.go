package draw

import (
	"cmp"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useGrace gives most nodes a grace and more jobs a command, and cuts some of these off or ends their leases.
func (a *generator) useGrace() {
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Node:
			v.Grace = oneOf(a, 0, 10*time.Second, 40*time.Second, 2*time.Minute, 2*time.Minute)
			a.lines[i].Do = v
		case story.Run:
			if v.Key != "" || v.Bound || !a.OneIn(2) {
				continue
			}
			v.TidiesFor = a.UpTo(oneOf(a, time.Second, 5*time.Second))
			v.Command = true
			if a.OneIn(3) && line.At < a.busy {
				v.Calls, v.Rest = max(v.Calls, 3), v.Rest+5*time.Second+a.UpTo(5*time.Second)
				a.addLine(min(line.At+a.UpTo(5*time.Second), a.busy), story.Partition{
					Node:    v.On,
					For:     10*time.Second + a.drawDuration(),
					Answers: a.OneIn(3),
				})
			} else if len(v.Scopes) > 0 && a.OneIn(3) {
				v.Rest += 2 * time.Second
				a.addLine(min(line.At+a.UpTo(3*time.Second), a.busy), story.ForceRelease{Scope: v.Scopes[0]})
			}
			a.lines[i].Do = v
		}
	}
}

// useGatedHolds lets jobs without a command ask for the grace, and gives jobs slow responses. It cuts some of
// them off.
func (a *generator) useGatedHolds() {
	for i, line := range a.lines {
		v, isRun := line.Do.(story.Run)
		canBeGated := isRun && v.Key == "" && v.Loop <= 0
		if !canBeGated || !a.OneIn(2) {
			continue
		}
		v.Gated, v.Short = !v.Command, a.OneIn(2)
		if line.At < a.busy && a.OneIn(3) {
			v.Calls = max(v.Calls, 1+a.IntN(3))
			v.Each += a.UpTo(oneOf(a, time.Second, 25*time.Second))
			v.Rest += a.UpTo(oneOf(a, 6*time.Second, 20*time.Second))
			a.addLine(min(line.At+a.UpTo(5*time.Second), a.busy), story.Partition{
				Node:    v.On,
				For:     10*time.Second + a.drawDuration(),
				Answers: a.OneIn(3),
			})
		}
		a.lines[i].Do = v
	}
	withGrace := a.listNodesWithLongGrace()
	if len(withGrace) == 0 {
		return
	}
	for range 2*len(a.authorities) - 1 { // with two sites, the scopes are often the other one's
		a.cutOffGatedJobs(oneOf(a, withGrace...))
	}
}

func (a *generator) listNodesWithLongGrace() (found []story.Node) {
	for _, line := range a.lines {
		if v, ok := line.Do.(story.Node); ok && v.Grace > 30*time.Second {
			found = append(found, v)
		}
	}
	return found
}

// cutOffGatedJobs draws an outage that the grace of a node outlasts. One job waits for a response meanwhile,
// one writes, and one releases. Each has a rival.
func (a *generator) cutOffGatedJobs(node story.Node) {
	at, ttl := a.begin+a.UpTo(a.busy-a.begin), cmp.Or(node.TTL, 15*time.Second)
	cutAt := min(at+time.Second+a.UpTo(3*time.Second), a.busy)
	a.addLine(cutAt, story.Partition{Node: node.Name, For: ttl + 10*time.Second + a.UpTo(25*time.Second)})
	for _, calls := range []story.Run{
		{Calls: 1, Short: !a.OneIn(4), Each: ttl + a.UpTo(20*time.Second)},
		{Calls: 2, Rest: ttl},
		{Calls: 1, Rest: ttl + 5*time.Second},
	} {
		s := story.Scope{Name: fmt.Sprint("test-account:g", len(a.lines)), Reconcile: !a.OneIn(3)}
		a.addLine(0, s)
		j := a.extraJob(at, s.Name)
		j.On = node.Name
		j.Command = false
		j.Gated = true
		j.Calls = calls.Calls
		j.Short = calls.Short
		j.Each = calls.Each
		j.Rest = calls.Rest
		if a.OneIn(2) {
			a.holdByAcquire(&j)
		}
		a.addJob(j)
		a.addJob(a.extraJob(cutAt+a.UpTo(10*time.Second), s.Name))
		if a.OneIn(6) {
			a.addLine(min(cutAt+a.UpTo(ttl), a.busy), story.ForceRelease{Scope: s.Name})
		}
	}
}
