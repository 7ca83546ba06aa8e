package draw

import (
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useChecks lets jobs check the scopes that they find blocked, and draws a scope of its own on which checks
// meet their obstacles.
func (a *generator) useChecks() {
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Scope:
			v.Check = !a.OneIn(4)
			a.lines[i].Do = v
		case story.Run:
			v.Check = isPlainRun(v) && a.OneIn(3)
			v.Finds = a.OneIn(2)
			a.lines[i].Do = v
		}
	}
	const scope = "environment:checked"
	a.changeAuthorities(func(s *story.Authority) { s.OnCall = 0 }) // a quick operator leaves nothing to check
	a.addLine(0, story.Scope{Name: scope, Check: true})
	t := a.drawTarget()
	first := a.extraJob(a.begin+a.UpTo(a.busy-a.begin), scope) // most faults strike at the time of a target
	first.On = t.job.On
	first.Command = true
	first.Calls = 1
	first.Each = 20 * time.Second
	first.Ordinal = 2
	a.addJob(first)
	if !t.authority.Site && a.OneIn(3) {
		a.loseHolderInRestore(first, t.authority)
	} else {
		a.killHolder(first)
	}
	for i := range 2 {
		next := a.extraJob(first.at+time.Second+a.UpTo(4*time.Second), scope)
		next.Job += "c" + strconv.Itoa(i)
		next.Check = true
		next.Finds = !a.OneIn(3)
		next.Ordinal = a.IntN(4)
		next.Override = a.OneIn(6)
		a.addJob(next)
	}
}

// isPlainRun reports whether v is a `forgeyard run` that names its scopes, and belongs to no other job.
func isPlainRun(v story.Run) bool {
	standsAlone := v.Inside == "" && v.After == "" && v.Pipeline == ""
	namesScopes := v.Key == "" && len(v.Any) == 0
	holdsByStream := !v.Bound && v.Acquire == 0
	return standsAlone && namesScopes && holdsByStream
}

// killHolder blocks the scope of a job, and sometimes freezes or drains it too.
func (a *generator) killHolder(j job) {
	var end story.Verb = story.ForceRelease{Scope: j.Scopes[0]} // it finds the job at either site
	if len(a.authorities) == 1 && a.OneIn(2) {
		end = story.Kill{Job: j.Job}
	}
	a.addLine(j.at+3*time.Second, end)
	if a.OneIn(3) {
		lasts := 5*time.Second + a.drawDuration()
		a.addLine(j.at+2*time.Second, oneOf[story.Verb](a, story.FreezeScopes{Pattern: "acme/" + j.Scopes[0], For: lasts}, story.Drain{Scope: j.Scopes[0], For: lasts}))
	}
}

// loseHolderInRestore draws a restore that loses the grant of a job, while its node is cut off.
func (a *generator) loseHolderInRestore(j job, of story.Authority) {
	a.addLine(max(j.at-time.Second, 0), story.Dump{Authority: of.Name})
	a.addLine(j.at+time.Second, story.Partition{Node: j.On, For: time.Minute + a.drawDuration()})
	a.addLine(j.at+2*time.Second, story.Restore{Authority: of.Name})
}
