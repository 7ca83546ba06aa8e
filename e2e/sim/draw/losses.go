package draw

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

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
