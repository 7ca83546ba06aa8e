package draw

import (
	"cmp"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useRemoteCommands lets some of the drawn commands run on another machine, so that the faults strike their sidecars
// too. It also draws such commands whose lease ends while they run.
func (a *generator) useRemoteCommands() {
	hasJobInside := map[string]bool{}
	for _, line := range a.lines {
		if v, isRun := line.Do.(story.Run); isRun {
			hasJobInside[v.Inside] = true
		}
	}
	for i, line := range a.lines {
		v, isRun := line.Do.(story.Run)
		canBeRemote := isRun && mayRunVia(v) && !hasJobInside[v.Job]
		if canBeRemote && a.OneIn(2) {
			v.Via = true
			v.CutOff = a.OneIn(2)
			a.lines[i].Do = v
		}
	}
	for range 3 {
		a.endRemoteCommand(oneOf(a, a.nodes...))
	}
}

// mayRunVia is false for what `forgeyard run --via` leaves out.
func mayRunVia(v story.Run) bool {
	isRun := v.Command && !v.Bound && v.Acquire == 0
	needsKey := v.Inside != "" && !v.Keyless
	usesOtherCalls := v.Check || v.Settles || v.KeepsAlive
	return isRun && !needsKey && !usesOtherCalls
}

// endRemoteCommand draws a long command, its successor, and one way in which its lease ends.
func (a *generator) endRemoteCommand(node story.Node) {
	ttl := min(cmp.Or(node.TTL, 15*time.Second), time.Minute)
	at := a.begin + a.UpTo(a.busy-a.begin-ttl)
	remote := a.longCommand(at, node.Name, ttl)
	remote.Via = true
	remote.CutOff = !a.OneIn(3)
	isSuperseded := a.OneIn(4)
	if isSuperseded {
		scope := story.Scope{Name: fmt.Sprint("workflow-group:v", len(a.lines)), SupersedeTimeout: time.Second + a.UpTo(ttl)}
		a.addLine(0, scope)
		remote.Scopes = []string{scope.Name}
	}
	a.addJob(remote)
	endsAt := at + time.Second + a.UpTo(ttl/2)
	next := a.extraJob(endsAt, remote.Scopes[0])
	next.Supersede = isSuperseded
	a.addJob(next)
	a.addLine(endsAt, oneOf[story.Verb](a,
		story.Kill{Job: remote.Job},
		story.Kill{Job: remote.Job, Release: true},
		story.ForceRelease{Scope: remote.Scopes[0]},
		story.Crash{Node: node.Name, For: a.UpTo(3 * time.Second)},
		story.PowerCut{Node: node.Name, For: a.UpTo(3 * time.Second)},
		story.Revoke{Node: node.Name, For: a.drawDuration()},
	))
	if a.OneIn(3) {
		a.addLine(endsAt+a.UpTo(3*time.Second), story.Restart{Node: node.Name, For: a.UpTo(time.Second)})
	}
}
