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
	if !a.OneIn(4) {
		a.letHoldsOutlastRecoveries()
	}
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

// letHoldsOutlastRecoveries makes a recovery give up before the deadline of a hold. Only then can a node reclaim.
func (a *generator) letHoldsOutlastRecoveries() {
	const ttl = 30 * time.Second
	a.changeAuthorities(func(s *story.Authority) { s.Sweep, s.MaxTTL = time.Second, ttl })
	for i, l := range a.lines {
		if n, ok := l.Do.(story.Node); ok {
			n.TTL = ttl
			a.lines[i].Do = n
		}
	}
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

// loseScope draws a scope that is first used after the copy of a restore or a failover. Its node goes down
// during a call, and a job of another node wants the scope before it is back.
func (a *generator) loseScope() {
	t := a.drawTarget()
	at, name := min(max(t.at, 5*time.Second), a.busy-2*time.Minute), oneOf(a, "environment:unseen", "migration:unseen", "device:unseen")
	a.addLine(0, story.Scope{Name: name})
	if a.OneIn(3) {
		a.changeAuthorities(func(s *story.Authority) { s.Lossless = false })
		a.addLine(at, story.Failover{Authority: t.authority.Name, Lag: 5 * time.Second, Kills: time.Second + a.drawDuration()})
	} else {
		a.addLine(at, story.Dump{Authority: t.authority.Name})
		a.addLine(at+5*time.Second, story.Restore{Authority: t.authority.Name})
	}
	first := a.extraJob(at+time.Second, name)
	first.On = t.job.On
	first.Calls = 1
	first.Each = 30 * time.Second
	a.addJob(first)
	a.addLine(at+3*time.Second+a.UpTo(3*time.Second), story.PowerCut{Node: first.On, For: time.Minute + a.drawDuration()})

	isOther := func(n story.Node) bool { return n.Authority == t.authority.Name && n.Name != first.On }
	next := a.extraJob(at+6*time.Second+a.drawDuration(), name)
	next.On = a.nodes[slices.IndexFunc(a.nodes, isOther)].Name
	a.addJob(next)
	if a.OneIn(2) { // the copy has the scope as idle
		earlier := a.extraJob(at-4*time.Second, name)
		earlier.On = next.On
		a.addJob(earlier)
	}
}

// loseNode draws a node that joins after the copy of a restore, and goes down during a call.
func (a *generator) loseNode() {
	const young, name = "young", "environment:forgotten"
	t := a.drawTarget()
	at := min(t.at, a.busy-2*time.Minute)
	a.addLine(0, story.Scope{Name: name})
	a.addLine(at, story.Dump{Authority: t.authority.Name})
	a.addLine(at+time.Second, story.Node{Name: young, Authority: t.authority.Name})
	a.addLine(at+2*time.Second, story.Run{Job: "forgotten", On: young, Scopes: []string{name}, Calls: 1, Each: 30 * time.Second})
	a.addLine(at+4*time.Second, story.PowerCut{Node: young, For: time.Minute + a.drawDuration()})
	if t.authority.Replicas > 1 { // a replica that knows the node would wait for its report
		a.addLine(at+4*time.Second, story.CrashReplica{Authority: t.authority.Name, For: 100 * time.Second})
	}
	a.addLine(at+5*time.Second, story.Restore{Authority: t.authority.Name})
	a.addLine(at+6*time.Second, story.Run{Job: "successor", On: t.job.On, Scopes: []string{name}, Wait: 2 * time.Minute, Patient: true})
}

// endRecoveriesEarly lets the operator end the recovery from each restore at once, during its pause.
func (a *generator) endRecoveriesEarly() {
	for _, line := range slices.Clone(a.lines) {
		if v, ok := line.Do.(story.Restore); ok {
			a.addLine(line.At, story.EndRecovery{Authority: v.Authority})
		}
	}
}

// drawMistypedOrdinal draws a build with an ordinal that is far too high, its lowering, and a new generation, in
// which the node repeats that success. With a domain, the lowering is made at the other site.
func (a *generator) drawMistypedOrdinal(domain string) {
	const name, mistyped = "environment:builds", 1000
	t := a.drawTarget()
	at := min(max(t.at, a.begin+5*time.Second), a.busy-2*time.Minute)
	a.addLine(0, story.Scope{Name: name})
	build := func(at time.Duration, ordinal int) job {
		j := a.extraJob(at, name)
		j.On = t.job.On
		j.Calls = 1
		j.Each = time.Second
		j.Ordinal = ordinal
		return j
	}
	a.addJob(build(at, mistyped))
	if domain != "" {
		a.addLine(at+8*time.Second, story.Handover{Domain: domain})
		a.addLine(at+35*time.Second, story.Handover{Domain: domain})
	}
	for range 1 + drawValueOrZero(a, 3, 1) {
		a.addLine(at+25*time.Second+a.UpTo(5*time.Second), story.LowerOrdinal{Scope: name})
	}
	for _, s := range a.authorities {
		a.addLine(at+time.Minute, story.Failover{Authority: s.Name, For: a.UpTo(time.Second)})
	}
	a.addJob(build(at+70*time.Second+a.drawDuration(), mistyped/2+1))
}

// cutPowerAtGrant draws a machine that loses power while it acquires a free scope, or just after that. Its node
// has to account for the lease with what has reached its disk.
func (a *generator) cutPowerAtGrant() {
	const name = "environment:dark"
	t := a.drawTarget()
	at := min(max(t.at, 5*time.Second), a.busy-2*time.Minute)
	a.addLine(0, story.Scope{Name: name})
	first := a.extraJob(at, name)
	first.On = t.job.On
	a.addJob(first)
	if a.OneIn(3) { // the grant is made, and its response is lost
		a.addLine(at, story.Partition{Node: first.On, For: time.Second, Answers: true})
	}
	after := a.UpTo(oneOf(a, 10*time.Millisecond, 100*time.Millisecond, time.Second))
	a.addLine(at+after, story.PowerCut{Node: first.On, For: a.drawDuration()})
	a.addJob(a.extraJob(at+time.Minute, name))
}

// loseRestrictions draws decisions that a restore or a failover loses, and jobs that meet them after the pause.
// The scope is free, so nothing else keeps them out.
func (a *generator) loseRestrictions() {
	const (
		name  = "workflow-group:guarded"
		lag   = 8 * time.Second
		lasts = 130 * time.Second
	)
	t := a.drawTarget()
	at, site := min(max(t.at, a.begin+5*time.Second), a.busy-lasts-lag), t.authority.Name
	a.addLine(0, story.Scope{Name: name})
	if a.OneIn(2) {
		a.changeAuthorities(func(s *story.Authority) { s.Lossless = false })
		a.addLine(at, story.Failover{Authority: site, Lag: lag, Kills: time.Second + oneOf(a, a.drawDuration(), 90*time.Second)})
	} else {
		a.addLine(at, story.Dump{Authority: site})
		a.addLine(at+lag, story.Restore{Authority: site})
	}
	for _, decision := range someOf(a, 1+a.IntN(2), []story.Verb{
		story.Revoke{Node: t.job.On, For: lasts},
		story.FreezeScopes{Pattern: "acme/" + name, For: oneOf(a, lasts, lasts, 2*time.Second), At: site},
		story.Drain{Scope: name, For: oneOf(a, lasts, lasts, 2*time.Second), At: site},
	}) {
		a.addLine(at+time.Second+a.UpTo(lag/2), decision)
	}
	for range 2 {
		j := a.extraJob(at+lag+30*time.Second+a.UpTo(time.Minute), name)
		j.On = t.job.On
		a.addJob(j)
	}
}

// blockBeforeTakeover draws a scope that is blocked by a call without an outcome when its site dies. The
// standby takes over, and opens the domain. That comes first, before other faults have moved the domain.
func (a *siteGenerator) blockBeforeTakeover() {
	const name, pattern = "release-channel:copied", "acme/release-channel:*"
	a.addLine(0, story.Scope{Name: name})
	var founder, standby string
	for _, l := range a.lines {
		if join, ok := l.Do.(story.Join); ok {
			founder, standby = join.To, join.Authority
		}
	}
	nodeOf := map[string]string{}
	for _, n := range a.nodes {
		nodeOf[n.Authority] = n.Name
	}
	a.changeAuthorities(func(s *story.Authority) { s.OnCall = time.Minute }) // a visit would reopen the scope
	a.addLine(6*time.Second, story.NameStandby{Domain: pattern})
	at := settled + time.Second + a.UpTo(5*time.Second)
	first := a.extraJob(at, name)
	first.On = nodeOf[founder]
	first.Calls = 1
	first.Each = 30 * time.Second
	a.addJob(first)
	a.addLine(at+2*time.Second, story.Crash{Node: first.On, For: time.Second})

	diesAt := at + 16*time.Second + a.UpTo(5*time.Second)
	a.addLine(diesAt, story.KillSite{Authority: founder, For: 3 * time.Minute})
	a.addLine(diesAt+time.Minute, story.TakeOver{Authority: standby, Domain: pattern, For: 30 * time.Second})
	for opensAt := diesAt + 80*time.Second; opensAt < diesAt+200*time.Second; opensAt += 5 * time.Second {
		a.addLine(opensAt, story.OpenDomain{Domain: pattern})
	}
	next := a.extraJob(diesAt+100*time.Second, name)
	next.On, next.Patient = nodeOf[standby], true
	a.addJob(next)
}
