package draw

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useGrace gives most nodes a grace and more jobs a command, and cuts some of these off or ends their leases.
func (a *author) useGrace() {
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
			if v.Command = true; a.OneIn(3) && line.At < a.busy {
				v.Calls, v.Rest = max(v.Calls, 3), v.Rest+5*time.Second+a.UpTo(5*time.Second)
				a.add(min(line.At+a.UpTo(5*time.Second), a.busy), story.Partition{Node: v.On, For: 10*time.Second + a.span(), Answers: a.OneIn(3)})
			} else if len(v.Scopes) > 0 && a.OneIn(3) {
				v.Rest += 2 * time.Second
				a.add(min(line.At+a.UpTo(3*time.Second), a.busy), story.ForceRelease{Scope: v.Scopes[0]})
			}
			a.lines[i].Do = v
		}
	}
}

// useGatedHolds lets jobs without a command ask for the grace, and gives jobs slow responses. It cuts some of
// them off.
func (a *author) useGatedHolds() {
	for i, line := range a.lines {
		v, isRun := line.Do.(story.Run)
		if !isRun || v.Key != "" || v.Loop > 0 || !a.OneIn(2) {
			continue
		}
		v.Gated, v.Short = !v.Command, a.OneIn(2)
		if line.At < a.busy && a.OneIn(3) {
			v.Calls = max(v.Calls, 1+a.IntN(3))
			v.Each += a.UpTo(oneOf(a, time.Second, 25*time.Second))
			v.Rest += a.UpTo(oneOf(a, 6*time.Second, 20*time.Second))
			a.add(min(line.At+a.UpTo(5*time.Second), a.busy), story.Partition{Node: v.On, For: 10*time.Second + a.span(), Answers: a.OneIn(3)})
		}
		a.lines[i].Do = v
	}
}
