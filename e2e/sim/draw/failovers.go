package draw

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useOlderReplicas makes one replica of each authority, or all, those of a release without recovery.
func (a *generator) useOlderReplicas() {
	a.changeAuthorities(func(s *story.Authority) { s.Old = oneOf(a, 1, s.Replicas) })
}

func (a *generator) changeAuthorities(change func(*story.Authority)) {
	for i, l := range a.lines {
		if s, ok := l.Do.(story.Authority); ok {
			change(&s)
			a.lines[i].Do = s
		}
	}
}

// drawFailovers draws failovers around jobs, with what makes a recovery hard.
func (a *generator) drawFailovers() {
	lossless := a.OneIn(5)
	a.changeAuthorities(func(s *story.Authority) { s.Lossless = lossless })
	for range a.IntN(4) {
		t := a.drawTarget()
		f := story.Failover{
			Authority: t.authority.Name,
			For:       a.UpTo(oneOf(a, time.Second, 5*time.Second, 20*time.Second)),
			Kills:     drawValueOrZero(a, 8, a.drawDuration()),
		}
		if !lossless {
			f.Lag = a.UpTo(oneOf(a, 0, 100*time.Millisecond, 3*time.Second, 20*time.Second))
		}
		at := min(max(t.at-a.UpTo(f.Lag), a.begin, time.Second), a.busy-f.Lag)
		a.addLine(at, f)
		for range drawValueOrZero(a, 2, 1+a.IntN(2)) {
			a.addLine(max(at+a.UpTo(f.Lag+f.For+4*time.Second)-2*time.Second, a.begin, time.Second), a.replicaFault(t.authority))
		}
	}
}

// slowFailover draws a failover that a replica finds late, or during which replicas are restarted.
func (a *generator) slowFailover() {
	t := a.drawTarget()
	f := story.Failover{Authority: t.authority.Name, For: a.UpTo(oneOf(a, 3*time.Second, 15*time.Second, 40*time.Second))}
	if !a.isLossless() {
		f.Lag = a.UpTo(oneOf(a, 0, 3*time.Second))
	}
	at := min(max(t.at-a.UpTo(f.Lag), a.begin, time.Second), a.busy-f.Lag)
	if a.OneIn(2) {
		// With these times a recovery waits for at least 10 s, and for a late replica up to 24 s.
		a.changeAuthorities(func(s *story.Authority) { s.Sweep, s.MaxTTL = time.Second, max(s.MaxTTL, 30*time.Second) })
		f.For, f.Late = a.UpTo(4*time.Second), 11*time.Second+a.drawDuration()
	}
	a.addLine(at, f)
	for replica := range t.authority.Replicas {
		if f.Late == 0 || a.OneIn(3) {
			restart := story.ReplaceReplica{Authority: t.authority.Name, Replica: replica, For: a.UpTo(3 * time.Second)}
			a.addLine(min(at+f.Lag+a.UpTo(f.For+f.Late), a.busy), restart)
		}
	}
}

func (a *generator) isLossless() bool {
	return slices.ContainsFunc(a.lines, func(l story.Line) bool {
		s, ok := l.Do.(story.Authority)
		return ok && s.Lossless
	})
}

// loseGrants draws a short failover that takes a replica along, and loses the grants of jobs that outlast it.
func (a *generator) loseGrants() {
	t := a.drawTarget()
	a.changeAuthorities(func(s *story.Authority) { s.Lossless = false })
	f := story.Failover{
		Authority: t.authority.Name,
		Lag:       time.Second + a.UpTo(8*time.Second),
		For:       a.UpTo(3 * time.Second),
		Kills:     time.Second + a.drawDuration(),
	}
	at := min(max(t.at-a.UpTo(f.Lag), a.begin, time.Second), a.busy-f.Lag)
	a.addLine(at, f)
	for _, s := range someOf(a, 2, a.scopes) {
		a.addJob(a.jobOutlastingRecovery(at+a.UpTo(f.Lag), s.Name))
	}
	a.deployTwoBuilds("environment:stored", max(at-time.Second, a.begin), t.job.On)
	a.deployTwoBuilds("environment:lost", at+a.UpTo(f.Lag/2), t.job.On)
}

// jobOutlastingRecovery returns a job that still works when a recovery has given up.
func (a *generator) jobOutlastingRecovery(at time.Duration, scope string) job {
	j := a.extraJob(at, scope)
	j.Calls, j.Each = 10+a.IntN(10), 4*time.Second
	return j
}

// deployTwoBuilds draws a build that outlasts a recovery, and an older build that comes after it. The
// reclaimed lease has to keep the older one out. The scope has no other jobs, so it is granted at once.
func (a *generator) deployTwoBuilds(scope string, at time.Duration, node string) {
	a.addLine(0, story.Scope{Name: scope})
	newer := a.jobOutlastingRecovery(at, scope)
	newer.On, newer.Ordinal = node, 2
	a.addJob(newer)

	older := a.extraJob(at+time.Second+a.drawDuration(), scope)
	older.Ordinal, older.Patient = 1, true
	if a.OneIn(2) { // otherwise it waits in the queue
		older.Needs, older.Pause = newer.Job, a.drawDuration()
	}
	a.addJob(older)
}

func (a *generator) replicaFault(of story.Authority) story.Verb {
	replica := a.IntN(of.Replicas)
	return oneOf[story.Verb](a,
		story.ReplaceReplica{
			Authority: of.Name,
			Replica:   replica,
			For:       a.drawDuration(),
			Crash:     a.OneIn(2),
			Forget:    replica > 0 && a.OneIn(2),
		},
		story.CutOffReplica{Authority: of.Name, Replica: replica, For: a.drawDuration()},
		story.FreezeReplica{Authority: of.Name, Replica: replica, For: a.drawDuration()},
		story.FailStore{Authority: of.Name, For: a.drawDuration()})
}
