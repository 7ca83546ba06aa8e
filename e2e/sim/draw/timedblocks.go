package draw

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useTimedBlocks gives scopes the policy reopen_after, and lets most jobs use raw connections. It also draws
// a scope of its own, whose time meets a fault.
func (a *generator) useTimedBlocks() {
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Scope:
			if v.Delegate == 0 && !a.OneIn(4) {
				v.ReopenAfter = a.drawReopenAfter()
			}
			a.lines[i].Do = v
		case story.Run:
			v.Raw = !a.OneIn(3)
			a.lines[i].Do = v
		}
	}
	a.changeAuthorities(func(s *story.Authority) { s.OnCall = 0 }) // the claims of a quick operator cancel every time
	a.drawTimedBlock()
}

func (a *generator) drawReopenAfter() time.Duration { return time.Second + a.UpTo(20*time.Second) }

// drawTimedBlock ends a job during a raw connection, while two others wait. One of them may check the scope.
func (a *generator) drawTimedBlock() {
	s := story.Scope{Name: "environment:timed", ReopenAfter: a.drawReopenAfter(), Check: true}
	s.Capacity = drawValueOrZero(a, 4, 2)
	a.addLine(0, s)
	t := a.drawTarget()
	start := a.begin + a.UpTo(a.busy-a.begin)
	for i := range max(s.Capacity, 1) {
		holder := a.extraJob(start+time.Duration(i)*a.UpTo(5*time.Second), s.Name)
		holder.On = t.job.On
		holder.Raw = !a.OneIn(5)
		holder.Command = a.OneIn(2)
		holder.Calls = 1
		holder.Each = 20 * time.Second
		a.addJob(holder)
		a.killHolder(holder)
	}
	for i := range 2 {
		next := a.extraJob(start+time.Second+a.UpTo(8*time.Second), s.Name)
		next.Job += fmt.Sprint("t", i)
		next.Patient = a.OneIn(2)
		next.Check = a.OneIn(6)
		a.addJob(next)
	}
	if !t.authority.Site { // the stories of two sites allow these faults only at chosen times
		a.disturbTime(t, min(start+3*time.Second+a.UpTo(s.ReopenAfter), a.busy))
	}
}

// disturbTime draws a fault for the time of a block.
func (a *generator) disturbTime(t target, at time.Duration) {
	name := t.authority.Name
	a.addLine(at, oneOf[story.Verb](a,
		story.StepStoreClock{Authority: name, By: a.drawDuration()},
		story.StepStoreClock{Authority: name, By: -a.drawDuration()},
		story.CrashReplica{Authority: name, Replica: a.IntN(t.authority.Replicas), For: a.drawDuration()},
		story.Crash{Node: t.job.On, For: a.drawDuration()},
		story.Partition{Node: t.job.On, For: a.drawDuration()},
	))
}

// coverInterruptions lets most times cover interruptions, and gives most nodes jobs that need no report. It also
// draws a scope of its own, whose holder is cancelled, hangs or loses its machine.
func (a *generator) coverInterruptions() {
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Scope:
			v.Interruptions = v.ReopenAfter > 0 && !a.OneIn(4)
			a.lines[i].Do = v
		case story.Node:
			v.Confines = a.OneIn(2)
			v.OneJob = a.OneIn(2)
			a.lines[i].Do = v
		}
	}
	s := story.Scope{Name: "environment:covered", ReopenAfter: time.Second + a.UpTo(8*time.Second), Interruptions: true}
	a.addLine(0, s)
	start := a.begin + a.UpTo(a.busy-a.begin)
	holder := a.extraJob(start, s.Name)
	holder.Raw = !a.OneIn(4)
	holder.Command = a.OneIn(2)
	holder.Unkillable = a.OneIn(3)
	a.addInterruptedJobAndWaiter(holder, start, s.Name, "c")
	for i, at := range a.listLikelyDataLosses() {
		a.deployBeforeDataLoss(fmt.Sprint("environment:interrupted", i), at)
	}
}

// loseRunner draws a job whose machine stays away for longer than every TTL and grace. The next job comes meanwhile,
// so only the time can have reopened the scope.
func (a *generator) loseRunner() {
	const away = 6 * time.Minute
	s := story.Scope{Name: "environment:lost", ReopenAfter: time.Second, Interruptions: true}
	a.addLine(0, s)
	start := a.begin + a.UpTo(time.Minute)
	holder := a.extraJob(start, s.Name)
	holder.Acquire = 2 * time.Minute
	holder.EndsWithJob = true
	holder.Raw = true
	holder.Calls = 1
	holder.Each = 20 * time.Second
	a.addJob(holder)
	a.addLine(start+3*time.Second, story.PowerCut{Node: holder.On, For: away})
	next := a.extraJob(start+away-time.Minute, s.Name)
	next.Job += "r"
	next.Patient = true
	a.addJob(next)
}

// fenceJobs gives the default fence to most nodes whose jobs are not confined.
func (a *generator) fenceJobs() {
	for i, line := range a.lines {
		if v, isNode := line.Do.(story.Node); isNode && !v.Confines {
			v.Fences = !a.OneIn(4)
			a.lines[i].Do = v
		}
	}
}

// tieLeasesToJobs lets most holds of an acquire end with their job. It also draws a scope of its own for such a job,
// which is interrupted while another one waits.
func (a *generator) tieLeasesToJobs() {
	for i, line := range a.lines {
		if v, isRun := line.Do.(story.Run); isRun && v.Acquire > 0 {
			v.EndsWithJob = !a.OneIn(4)
			a.lines[i].Do = v
		}
	}
	s := story.Scope{Name: "environment:tied", ReopenAfter: time.Second + a.UpTo(8*time.Second), Interruptions: true}
	a.addLine(0, s)
	start := a.begin + a.UpTo(a.busy-a.begin)
	holder := a.extraJob(start, s.Name)
	holder.Acquire = 2 * time.Minute
	holder.EndsWithJob = !a.OneIn(4)
	holder.Raw = !a.OneIn(4)
	a.addInterruptedJobAndWaiter(holder, start, s.Name, "e")
}

// cancelByDefault lets some scopes state reopen_covers: connections. It also draws scopes of its own that state no
// such key, whose job is interrupted.
func (a *generator) cancelByDefault() {
	for i, line := range a.lines {
		if v, isScope := line.Do.(story.Scope); isScope && !v.Interruptions {
			v.Connections = a.OneIn(4)
			a.lines[i].Do = v
		}
	}
	s := a.drawDefaultScope("environment:default")
	start := a.begin + a.UpTo(a.busy-a.begin)
	a.addInterruptedJobAndWaiter(a.drawCLIJob(start, s.Name), start, s.Name, "d")
	for i, at := range a.listLikelyDataLosses() {
		s := a.drawDefaultScope(fmt.Sprint("environment:default", i))
		start := min(max(at-a.UpTo(10*time.Second), a.begin), a.busy)
		a.addInterruptedJobAndWaiter(a.drawCLIJob(start, s.Name), start, s.Name, "d")
	}
}

// interruptProgram draws a scope of its own, whose holder is a program or a controller, and is interrupted.
func (a *generator) interruptProgram() {
	s := a.drawDefaultScope("environment:program")
	start := a.begin + a.UpTo(a.busy-a.begin)
	program := a.extraJob(start, s.Name)
	program.Job += "p"
	program.Command = false
	program.Raw = a.OneIn(2)
	a.addInterruptedJobAndWaiter(program, start, s.Name, "q")
}

// cutQuickConnections draws a controller whose connections share a sync, and a fault of its machine among them. Only
// its journal can block its scope.
func (a *generator) cutQuickConnections() {
	s := a.drawDefaultScope("environment:uploads")
	start := a.begin + a.UpTo(a.busy-a.begin)
	uploader := a.extraJob(start, s.Name)
	uploader.Job += "u"
	uploader.Command = false
	uploader.Controller = true
	uploader.Raw = true
	uploader.Calls = 20
	uploader.Each = a.UpTo(100 * time.Millisecond)
	uploader.Rest = 0
	a.addJob(uploader)
	a.addLine(min(start+a.UpTo(time.Second), a.busy), oneOf[story.Verb](a,
		story.Crash{Node: uploader.On, For: time.Second, LosesData: a.OneIn(2)},
		story.PowerCut{Node: uploader.On, For: a.drawDuration()},
	))
	next := a.extraJob(start+time.Second, s.Name)
	next.Job += "v"
	a.addJob(next)
}

// nameControllers lets half of the programs name the kind controller.
func (a *generator) nameControllers() {
	for i, line := range a.lines {
		v, isRun := line.Do.(story.Run)
		isProgram := isRun && !v.Command && v.Acquire == 0
		if isProgram && a.OneIn(2) {
			v.Controller = true
			a.lines[i].Do = v
		}
	}
}

func (a *generator) drawDefaultScope(name string) story.Scope {
	s := story.Scope{Name: name, Operators: a.OneIn(5)}
	s.Capacity = drawValueOrZero(a, 5, 2)
	if a.OneIn(3) {
		s.ReopenAfter = a.drawReopenAfter()
	}
	a.addLine(0, s)
	return s
}

func (a *generator) drawCLIJob(start time.Duration, scopeName string) job {
	j := a.extraJob(start, scopeName)
	j.Raw = !a.OneIn(4)
	if a.OneIn(2) {
		j.Command = true
	} else {
		j.Acquire = 2 * time.Minute
	}
	return j
}

// addInterruptedJobAndWaiter adds holder, which begins at start, and is interrupted while another job waits.
func (a *generator) addInterruptedJobAndWaiter(holder job, start time.Duration, scopeName, waiterSuffix string) {
	holder.Calls = 4
	holder.Each = a.UpTo(5 * time.Second)
	holder.Rest = a.UpTo(5 * time.Second)
	a.addJob(holder)
	next := a.extraJob(start+time.Second, scopeName)
	next.Job += waiterSuffix
	next.Patient = a.OneIn(2)
	a.addJob(next)
	a.interruptJob(holder, start+2*time.Second+a.UpTo(5*time.Second))
}

// listLikelyDataLosses returns the times of the restores, and of the failovers that take a replica along.
func (a *generator) listLikelyDataLosses() (times []time.Duration) {
	for _, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Restore:
			times = append(times, line.At)
		case story.Failover:
			if v.Kills > 0 {
				times = append(times, line.At+v.Lag)
			}
		}
	}
	return times
}

// deployBeforeDataLoss draws a job that rests between two calls at a data loss, which may erase its grant. The
// job can outlast that loss, and be cancelled later. Another job waits for its scope.
func (a *generator) deployBeforeDataLoss(scope string, lossAt time.Duration) {
	a.addLine(0, story.Scope{Name: scope, ReopenAfter: a.drawReopenAfter(), Interruptions: true})
	start := min(max(lossAt-a.UpTo(10*time.Second), a.begin), a.busy)
	holder := a.extraJob(start, scope)
	holder.Raw = !a.OneIn(4)
	holder.Calls = 2
	holder.Each = a.UpTo(time.Second)
	holder.Rest = 10*time.Second + a.UpTo(40*time.Second)
	a.addJob(holder)
	next := a.extraJob(start+time.Second+a.drawDuration(), scope)
	next.Job += "l"
	next.Patient = true
	a.addJob(next)
	if a.OneIn(2) {
		a.addLine(min(start+a.UpTo(2*holder.Rest), a.busy), story.Kill{Job: holder.Job, Term: !a.OneIn(3)})
	}
}

func (a *generator) interruptJob(j job, at time.Duration) {
	away := a.UpTo(3 * time.Minute)
	if a.OneIn(6) {
		a.addLine(at, story.Pause{Job: j.Job, For: away})
		a.addLine(at, story.ForceRelease{Scope: j.Scopes[0]})
		return
	}
	a.addLine(at, oneOf[story.Verb](a,
		story.Kill{Job: j.Job, Term: !a.OneIn(3)},
		story.Crash{Node: j.On, For: away},
		story.Partition{Node: j.On, For: away},
		story.PowerCut{Node: j.On, For: away},
	))
}
