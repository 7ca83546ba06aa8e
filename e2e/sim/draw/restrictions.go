package draw

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// loseRestrictions draws decisions that a restore or a failover loses, and jobs that meet them after the pause.
// The scope is free, so nothing else keeps them out.
func (a *generator) loseRestrictions() {
	const name, lag, lasts = "workflow-group:guarded", 8 * time.Second, 130 * time.Second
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
