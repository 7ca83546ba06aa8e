package draw

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// action draws what users do about the time at which a job starts.
type action func(beside job)

// useActions gives the story some kinds of actions, each several times.
func (a *generator) useActions() {
	all := []action{
		a.freezeScopes, a.drainScope, a.drawKeyedJobs, a.drawNestedJobs, a.drawNestedJobs,
		a.runSideBySide, a.drawGiveBack, a.drawReservedJob,
	}
	if !a.OneIn(4) {
		a.assignOrdinals()
		all = append(all, a.lowerOrdinal, a.nestWithOrdinals)
	}
	if a.OneIn(4) {
		a.setQuotas()
		all = append(all, a.queueBehindKeep)
	}
	for _, draw := range someOf(a, 2+a.IntN(4), all) {
		for range 1 + a.IntN(4) {
			draw(oneOf(a, a.jobs...))
		}
	}
	for i, line := range a.lines {
		if v, ok := line.Do.(story.Run); ok && v.Command {
			v.Unkillable = a.OneIn(6)
			a.lines[i].Do = v
		}
	}
}

// ordinalAt returns the number of a build that was made some time before.
func (a *generator) ordinalAt(at time.Duration) int {
	return 1 + int(max(at-a.UpTo(oneOf(a, time.Second, 30*time.Second, 5*time.Minute)), 0)/time.Second)
}

func (a *generator) assignOrdinals() {
	for i, line := range a.lines {
		if v, ok := line.Do.(story.Run); ok && v.Key == "" && !a.OneIn(3) {
			v.Ordinal = a.ordinalAt(line.At)
			v.Rollback = a.OneIn(10)
			v.Fails = a.OneIn(10)
			a.lines[i].Do = v
		}
	}
}

func (a *generator) setQuotas() {
	most, waiting := 3+a.IntN(4), drawValueOrZero(a, 3, 1+a.IntN(3))
	for i, line := range a.lines {
		if v, ok := line.Do.(story.Authority); ok {
			v.MaxLeases, v.MaxWaiting = most, waiting
			a.lines[i].Do = v
		}
	}
}

// extraJob returns a job with a new name that waits for at most two minutes.
func (a *generator) extraJob(at time.Duration, scope string) job {
	j := a.plainJob(min(at, a.busy), scope)
	j.Job, j.Wait = fmt.Sprint("e", len(a.lines)), time.Minute+a.UpTo(time.Minute)
	return j
}

func (a *generator) addJob(j job) job {
	a.addLine(j.at, j.Run)
	return j
}

// drawClosurePeriod draws a time for a freeze or drain, and jobs that meet it and its end.
func (a *generator) drawClosurePeriod(beside job) (at, lasts time.Duration) {
	at = max(beside.at-a.drawDuration(), a.begin)
	lasts = min(a.UpTo(oneOf(a, 10*time.Second, time.Minute, a.busy*2/3)), a.busy-at).Abs() + time.Second
	for _, after := range []time.Duration{a.UpTo(lasts), a.UpTo(lasts), lasts + a.UpTo(3*time.Minute)} {
		j := a.extraJob(at+after, beside.Scopes[0])
		j.Patient = a.OneIn(3)
		j.Override = a.OneIn(4)
		j.Wait = a.drawDuration()
		a.addJob(j)
	}
	return at, lasts
}

func (a *generator) freezeScopes(beside job) {
	at, lasts := a.drawClosurePeriod(beside)
	pattern := oneOf(a, "acme/*", "acme/environment:*", "acme/"+beside.Scopes[0], "acme/"+beside.Scopes[0])
	a.addLine(at, story.FreezeScopes{Pattern: pattern, For: lasts, In: drawValueOrZero(a, 4, a.UpTo(10*time.Second)), Expires: a.OneIn(3)})
}

func (a *generator) drainScope(beside job) {
	at, lasts := a.drawClosurePeriod(beside)
	a.addLine(at, story.Drain{Scope: beside.Scopes[0], For: lasts})
}

func (a *generator) lowerOrdinal(beside job) {
	a.addLine(beside.at+beside.duration()+a.drawDuration(), story.LowerOrdinal{Scope: beside.Scopes[0]})
}

func (a *generator) drawReservedJob(beside job) {
	j := a.extraJob(beside.at+a.drawDuration(), beside.Scopes[0])
	a.addReservation(&j)
	a.addJob(j)
}

// drawKeyedJobs draws several jobs with one idempotency key. The first one may run inside a holder, and some
// lose their machine.
func (a *generator) drawKeyedJobs(beside job) {
	key, at := fmt.Sprint("v", len(a.lines)), beside.at
	for i := range 2 + a.IntN(3) {
		j := a.extraJob(at, "")
		j.Run = story.Run{
			Job:   j.Job,
			On:    j.On,
			Key:   key,
			Each:  a.UpTo(oneOf(a, time.Second, 20*time.Second)),
			Wait:  a.drawDuration(),
			Fails: a.OneIn(5),
		}
		if i == 0 && a.OneIn(2) {
			j.On = beside.On
			j.Inside = beside.Job
			j.Awaited = true
		}
		a.addJob(j)
		if a.OneIn(6) {
			a.addLine(j.at+a.UpTo(j.Each), story.PowerCut{Node: j.On, For: a.UpTo(10 * time.Second)})
		}
		at += a.UpTo(oneOf(a, 20*time.Millisecond, 20*time.Second, 4*time.Minute))
	}
}

// nestedJob returns a job that another one starts, and usually awaits.
func (a *generator) nestedJob(parent job, scope string) job {
	j := a.extraJob(parent.at+a.UpTo(parent.duration()), scope)
	j.On = parent.On
	j.Inside = parent.Job
	j.Awaited = !a.OneIn(4)
	return j
}

// drawNestedJobs draws jobs inside a holder and inside each other, for the same scope or for another one.
func (a *generator) drawNestedJobs(beside job) {
	parents := []job{beside}
	for range 1 + a.IntN(3) {
		nested := a.nestedJob(oneOf(a, parents...), oneOf(a, beside.Scopes[0], oneOf(a, a.scopes...).Name))
		parents = append(parents, a.addJob(nested))
	}
}

// nestWithOrdinals draws steps that share the lease of a holder, and have ordinals of their own.
func (a *generator) nestWithOrdinals(beside job) {
	for range 1 + a.IntN(2) {
		j := a.nestedJob(beside, beside.Scopes[0])
		j.Ordinal = a.ordinalAt(j.at + a.drawDuration())
		a.addJob(j)
	}
}

// runSideBySide draws jobs of one pipeline on one machine, of which none is inside another.
func (a *generator) runSideBySide(beside job) {
	pipeline := fmt.Sprint("q", len(a.lines))
	for range 2 + a.IntN(2) {
		j := a.extraJob(beside.at+a.UpTo(2*time.Second), beside.Scopes[0])
		j.On, j.Pipeline = beside.On, pipeline
		a.addJob(j)
	}
}

// queueBehindKeep draws more jobs that wait for a keep than a quota allows, and then the next job of the
// pipeline. They come as often after the last fault as before it.
func (a *generator) queueBehindKeep(beside job) {
	at, name := oneOf(a, beside.at, a.busy+time.Minute), beside.Scopes[0]
	first := a.extraJob(0, name)
	first.at = at
	first.Pipeline = first.Job
	first.KeepFor = a.longestKeep(first.Scopes)
	a.addJob(first)
	for range 2 + a.IntN(5) {
		j := a.extraJob(0, name)
		j.at, j.Calls = at+time.Second+a.UpTo(time.Second), 1
		a.addJob(j)
	}
	next := a.extraJob(0, name)
	next.at = at
	next.Pipeline = first.Pipeline
	next.IfKept = true
	next.Needs = first.Job
	next.Pause = 3 * time.Second
	a.addJob(next)
}

// drawGiveBack draws the end of a pipeline, before or after one of its jobs has made a keep.
func (a *generator) drawGiveBack(job) {
	keeping := slices.DeleteFunc(slices.Clone(a.lines), func(l story.Line) bool {
		v, _ := l.Do.(story.Run)
		return v.KeepFor == 0
	})
	line := oneOf(a, keeping...)
	j := job{line.Do.(story.Run), line.At}
	a.addLine(j.at+a.UpTo(2*j.duration()+time.Second), story.GiveBack{
		Pipeline: j.Pipeline,
		On:       oneOf(a, j.On, oneOf(a, a.nodes...).Name),
		Scope:    j.Scopes[0],
	})
}
