package draw

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// leaveSurvivors lets processes of some commands and reset hooks outlive their kill. An operator releases
// some of their scopes by force while another job waits.
func (a *generator) leaveSurvivors() {
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.BreakHook:
			v.Outlives = drawValueOrZero(a, 2, a.survivorLifetime())
			a.lines[i].Do = v
		case story.Run:
			if v.Command && !v.Unkillable && a.OneIn(3) {
				v.Outlives = a.survivorLifetime()
				a.lines[i].Do = v
				a.forceReleaseDuringJob(job{v, line.At})
			}
		}
	}
}

func (a *generator) survivorLifetime() time.Duration {
	return time.Second + a.UpTo(oneOf(a, 5*time.Second, time.Minute, time.Minute))
}

func (a *generator) forceReleaseDuringJob(j job) {
	if len(j.Scopes) == 0 || j.at > a.busy || a.OneIn(2) {
		return
	}
	at := min(j.at+a.UpTo(j.duration()), a.busy)
	a.addLine(at, story.ForceRelease{Scope: j.Scopes[0]})
	waiter := a.extraJob(at, j.Scopes[0])
	waiter.Patient = true
	a.addJob(waiter)
	if a.OneIn(3) {
		a.addLine(min(at+a.UpTo(j.Outlives), a.busy), story.Crash{Node: j.On, For: a.UpTo(oneOf(a, 3*time.Second, 30*time.Second))})
	}
}
