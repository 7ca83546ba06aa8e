package draw

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// job is a run with its start.
type job struct {
	story.Run
	at time.Duration
}

// duration is how long the job works.
func (j job) duration() time.Duration { return time.Duration(j.Calls) * (j.Each + j.Rest) }

// drawJobs draws jobs. They come in small groups that want the same scope.
func (a *generator) drawJobs() {
	habits := someOf(a, 5, a.listJobVariations())
	for len(a.jobs) < Grants {
		at, wanted := a.UpTo(busy), oneOf(a, a.scopes...).Name
		for range 1 + a.IntN(3) {
			j := a.plainJob(at, wanted)
			for _, habit := range habits {
				if a.OneIn(4) {
					habit(&j)
				}
			}
			if j.Command && a.OneIn(2) { // its work is the command, and hardly any call is in flight
				j.Each, j.Rest = 0, j.Each+j.Rest
			}
			a.jobs = append(a.jobs, j)
			a.addLine(j.at, j.Run)
			at += a.UpTo(oneOf(a, 20*time.Millisecond, 4*time.Second))
		}
	}
}

func (a *generator) plainJob(at time.Duration, scope string) job {
	return job{
		at:      at,
		Job:     "j" + strconv.Itoa(len(a.jobs)+1),
		On:      oneOf(a, a.nodes...).Name,
		Scopes:  []string{scope},
		Wait:    time.Hour,
		Patient: !a.OneIn(5),
		Command: a.OneIn(3),
		Calls:   2 + drawValueOrZero(a, 3, 1),
		Each:    a.UpTo(3 * time.Second),
		Rest:    drawValueOrZero(a, 2, a.UpTo(time.Second)),
	}
}

// listJobVariations are the ways in which a job can differ from a plain one.
func (a *generator) listJobVariations() []func(*job) {
	return []func(*job){
		func(j *job) { j.Wait = drawValueOrZero(a, 2, a.drawDuration()) },
		func(j *job) { j.Calls, j.Each = 1, a.UpTo(45*time.Second) },
		func(j *job) { j.Calls = 6 + a.IntN(8) },
		func(j *job) { j.Priority = a.IntN(3) },
		func(j *job) { j.Supersede, j.Stubborn = true, a.OneIn(2) },
		func(j *job) { j.Early, j.Settles = true, a.OneIn(3) },
		func(j *job) { j.Bound, j.Command = true, false },
		a.wantUnits, a.wantTwoScopes, a.runInside, a.inheritFromPreviousJob, a.addReservation,
	}
}

func (a *generator) wantUnits(j *job) {
	for _, s := range a.scopes {
		if s.Name == j.Scopes[0] && s.Capacity > 0 {
			j.Units = 2
		}
	}
}

func (a *generator) wantTwoScopes(j *job) {
	if other := oneOf(a, a.scopes...).Name; other != j.Scopes[0] {
		j.Scopes = append(j.Scopes, other)
	}
}

// overlapPreviousJob moves j into the time of the job before it, and returns that job.
func (a *generator) overlapPreviousJob(j *job) (story.Run, bool) {
	if len(a.jobs) == 0 || j.Inside != "" || j.After != "" {
		return story.Run{}, false
	}
	former := a.jobs[len(a.jobs)-1]
	j.at, j.Scopes = former.at+a.UpTo(former.duration()), former.Scopes[:1:1]
	return former.Run, true
}

func (a *generator) runInside(j *job) {
	if parent, ok := a.overlapPreviousJob(j); ok {
		j.Inside, j.On = parent.Job, parent.On
	}
}

func (a *generator) inheritFromPreviousJob(j *job) {
	if former, ok := a.overlapPreviousJob(j); ok {
		j.After = former.Job
	}
}

func (a *generator) addReservation(j *job) {
	ahead := min(a.drawDuration(), j.at)
	j.Reservation = "for-" + j.Job
	a.addLine(j.at-ahead, story.Reserve{
		Name:  j.Reservation,
		Scope: j.Scopes[0],
		Job:   j.Job,
		In:    a.UpTo(ahead),
		For:   ahead + 5*time.Second,
	})
}

// useJobsWithSteps draws jobs that have more than one lease or key on their machine.
func (a *generator) useJobsWithSteps() {
	for range 1 + a.IntN(2) {
		a.acquireSideBySide(oneOf(a, a.jobs...))
	}
	if withGrace := a.listNodesWithLongGrace(); len(withGrace) > 0 {
		a.cutOffNestedJobs(oneOf(a, withGrace...))
	}
}

// acquireSideBySide draws two jobs of one pipeline on one machine. Their steps ask for the scopes of both.
func (a *generator) acquireSideBySide(beside job) {
	pipeline, scopes := fmt.Sprint("q", len(a.lines)), someOf(a, 2, a.scopes)
	for i, own := range scopes {
		j := a.extraJob(beside.at+a.UpTo(2*time.Second), own.Name)
		j.On, j.Pipeline = beside.On, pipeline
		if i == 0 || !a.OneIn(3) {
			a.holdByAcquire(&j)
		}
		a.addJob(j)
		for range 1 + a.IntN(2) {
			step := a.nestedJob(j, oneOf(a, scopes...).Name)
			step.Calls, step.Wait = 1, a.UpTo(10*time.Second)
			step.Keyless = !step.Awaited && j.Acquire > 0
			a.addJob(step)
		}
	}
}

func (a *generator) holdByAcquire(j *job) {
	j.Acquire = oneOf(a, 5*time.Second, time.Minute, time.Minute)
	j.Command = false
	j.Keyless = a.OneIn(3)
}

// cutOffNestedJobs draws commands with a lease or a key inside or around them, and an outage of their
// node that its grace outlasts.
func (a *generator) cutOffNestedJobs(node story.Node) {
	at, ttl := a.begin+a.UpTo(a.busy-a.begin), cmp.Or(node.TTL, 15*time.Second)
	cutAt := min(at+time.Second+a.UpTo(3*time.Second), a.busy)
	a.addLine(cutAt, story.Partition{Node: node.Name, For: ttl + 10*time.Second + a.UpTo(25*time.Second)})

	publisher := a.addJob(a.longCommand(at, node.Name, ttl))
	key := publisher.Job + "-key"
	a.addLine(at, story.Run{Job: key, On: node.Name, Key: key, Each: ttl, Inside: publisher.Job, Awaited: true})

	outer := a.longCommand(at, node.Name, ttl)
	inner := a.longCommand(at, node.Name, ttl)
	inner.Job = outer.Job + "-step"
	inner.Inside = outer.Job
	inner.Awaited = true
	wanted := inner.Scopes[0]
	switch a.IntN(5) {
	case 0:
		a.holdByAcquire(&outer)
		wanted = outer.Scopes[0]
	case 1:
		a.holdByAcquire(&inner)
	case 2: // a program with a hold of its own
		inner.Command = false
	case 3:
		wanted = outer.Scopes[0]
	}
	a.addJob(outer)
	a.addJob(inner)
	a.addJob(a.extraJob(cutAt+a.UpTo(10*time.Second), wanted))
}

// longCommand returns a run that works for about a ttl. Most have a scope of their own, so that no
// queue delays them beyond the outage.
func (a *generator) longCommand(at time.Duration, node string, ttl time.Duration) job {
	s := oneOf(a, a.scopes...)
	if !a.OneIn(5) {
		s = story.Scope{Name: fmt.Sprint("test-account:t", len(a.lines)), Reconcile: a.OneIn(5)}
		a.addLine(0, s)
	}
	j := a.extraJob(at, s.Name)
	j.On = node
	j.Command = true
	j.Calls = 1
	j.Each = 0
	j.Rest = ttl
	return j
}

// drawPipelines draws pipelines of two or three jobs beside the other jobs. Some keeps run out before
// the next job comes.
func (a *generator) drawPipelines() {
	for p := range 2 + a.IntN(3) {
		beside := a.jobs[a.IntN(len(a.jobs))]
		at, steps := beside.at, 2+a.IntN(2)
		for step := range steps {
			j := a.plainJob(min(max(at, a.begin), a.busy), beside.Scopes[0])
			j.Job = fmt.Sprintf("p%d-%d", p+1, step+1)
			j.Pipeline = fmt.Sprint("p", p+1)
			j.Scopes = beside.Scopes
			j.IfKept = step > 0 && !a.OneIn(5)
			if step < steps-1 {
				j.KeepFor = oneOf(a, 3*time.Second, 10*time.Second, a.longestKeep(j.Scopes))
				j.KeepsFailed = p%2 == 1
				j.Fails = j.KeepsFailed && step == 0
			}
			if step > 0 && !a.OneIn(4) { // it starts when that job has ended; otherwise at a fixed time
				j.Needs, j.Pause = fmt.Sprintf("p%d-%d", p+1, step), a.UpTo(oneOf(a, time.Second, 12*time.Second))
			}
			a.addLine(j.at, j.Run)
			at += j.duration() + a.UpTo(2*time.Second)
		}
	}
}

// longestKeep is a long time that the policies of the scopes allow.
func (a *generator) longestKeep(names []string) time.Duration {
	most := 40 * time.Second
	for _, s := range a.scopes {
		for _, name := range names {
			if s.Name == name && s.MaxHold > 0 {
				most = min(most, s.MaxHold)
			}
		}
	}
	return most
}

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
