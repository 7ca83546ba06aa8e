package draw

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useKeepAlives lets about half of the jobs send keep-alives, and adds a controller that freezes.
func (a *generator) useKeepAlives() {
	for i, line := range a.lines {
		v, isRun := line.Do.(story.Run)
		canKeepAlive := isRun && v.Key == "" && v.Loop <= 0
		if canKeepAlive && a.OneIn(2) {
			v.KeepsAlive = true
			a.lines[i].Do = v
		}
	}
	a.freezeController(oneOf(a, a.nodes...))
}

// limitSilenceToFree lets most jobs with keep-alives lose only scopes with the policy free for their silence.
func (a *generator) limitSilenceToFree() {
	for i, line := range a.lines {
		v, isRun := line.Do.(story.Run)
		if isRun && v.KeepsAlive && !a.OneIn(4) {
			v.NeedsFree = true
			a.lines[i].Do = v
		}
	}
}

// freezeController draws a client that is frozen for about its hard deadline or longer, and its standby.
// Some have a program or a command inside them.
func (a *generator) freezeController(node story.Node) {
	ttl := cmp.Or(node.TTL, 15*time.Second)
	if ttl > time.Minute { // the freeze would outlast most of the history
		return
	}
	at := a.begin + a.UpTo(a.busy-a.begin-2*ttl)
	controller := a.longCommand(at, node.Name, ttl)
	controller.Command = false
	controller.KeepsAlive = true
	a.addJob(controller)

	frozenAt := at + time.Second + a.UpTo(3*time.Second)
	a.addLine(frozenAt, story.Pause{Job: controller.Job, For: ttl*4/5 + a.UpTo(ttl)})
	a.addJob(a.extraJob(frozenAt, controller.Scopes[0]))
	if a.OneIn(2) {
		inner := a.longCommand(at+time.Second, node.Name, ttl)
		inner.Inside = controller.Job
		inner.Command = a.OneIn(2)
		inner.Calls = 4
		inner.Rest = ttl / 2
		a.addJob(inner)
	}
}
