package draw

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// scenario draws something that begins at a time.
type scenario func(at time.Duration)

func (a *siteGenerator) listScenarios() []scenario {
	return []scenario{
		a.drawLinkFault, a.drawLinkFault, a.drawOutage, a.drawTakeover, a.drawTakeover, a.drawRestore, a.drawWrongClock,
		a.drawHandover, a.drawHandover, a.drawStandbyChange, a.replicaFault, a.nodeFault, a.drawUnnoticedRoundTrip, a.handoverDuringJob,
	}
}

// listSnapshotScenarios put the machines of one site back. The link and the other site stay up: nobody else can
// notice such a restore.
func (a *siteGenerator) listSnapshotScenarios() []scenario {
	site, next := a.pickSite(), time.Duration(0)
	snapshot := func(at time.Duration) {
		at = max(at, next)
		a.addLine(at, story.Dump{Authority: site})
		oneOf(a.generator, a.drawHandover, a.drawHandover, a.drawStandbyChange)(at + a.drawDuration())
		next = at + time.Minute + a.drawLongDuration()
		a.drawJobGroup(next - a.UpTo(5*time.Second))
		a.addLine(next, story.Restore{Authority: site, Machines: true})
		next += time.Minute
	}
	return []scenario{snapshot, a.drawWrongClock, a.drawHandover, a.drawStandbyChange, a.nodeFault}
}

// drawLongDuration returns a duration that may outlast a take-over.
func (a *siteGenerator) drawLongDuration() time.Duration {
	return a.UpTo(oneOf(a.generator, 2*time.Second, 20*time.Second, time.Minute, 3*time.Minute))
}

func (a *siteGenerator) drawLinkFault(at time.Duration) {
	site := a.pickSite()
	d := a.drawLongDuration()
	switch a.IntN(5) {
	case 0, 1:
		a.addLine(at, story.CutLink{Authority: site, For: d, OneWay: a.OneIn(3)})
		if a.OneIn(2) {
			a.addLine(at+a.UpTo(d), story.Carry{Authority: a.pickSite(), Each: a.drawDuration()})
		}
	case 2:
		a.addLine(at, story.LoseLetters{Authority: site, For: d})
	case 3:
		a.addLine(at, story.DelayLetters{Authority: site, For: d, By: a.drawLongDuration()})
	default:
		a.addLine(at, story.RepeatLetters{Authority: site, For: a.drawDuration(), After: a.drawLongDuration()})
	}
}

// takeSiteDown keeps the replicas of a site from their database.
func (a *siteGenerator) takeSiteDown(site string, at, d time.Duration) {
	a.addLine(at, oneOf[story.Verb](a.generator,
		story.KillSite{Authority: site, For: d}, story.KillSite{Authority: site, For: d},
		story.StoreAway{Authority: site, For: d}, story.FreezeSite{Authority: site, For: d}))
}

func (a *siteGenerator) drawOutage(at time.Duration) {
	a.takeSiteDown(a.pickSite(), at, a.drawDuration())
}

// drawTakeover takes a site down for long enough that the other one takes over. Sometimes that one is next.
func (a *siteGenerator) drawTakeover(at time.Duration) {
	sites := someOf(a.generator, 2, a.authorities)
	for range 1 + drawValueOrZero(a.generator, 4, 1) {
		lost := sites[0].Name
		left := sites[1].Name
		d := time.Minute + a.drawDuration() + a.drawDuration()
		a.drawCompetingJobs(at, time.Minute)
		a.takeSiteDown(lost, at, d)
		if a.OneIn(3) { // so that it waits for an answer in its own domains
			a.takeSiteDown(left, at+a.UpTo(50*time.Second), a.UpTo(10*time.Second))
		}
		if a.OneIn(2) {
			a.addLine(at+a.UpTo(d), story.CutLink{Authority: lost, For: d + a.drawLongDuration(), OneWay: a.OneIn(4)})
		}
		a.addLine(at+time.Minute, story.TakeOver{
			Authority: left,
			Domain:    oneOf(a.generator, "*", "*", a.pickDomain()),
			For:       d - time.Minute,
		})
		a.addLine(at+d+a.drawLongDuration(), story.OpenDomain{Domain: oneOf(a.generator, "*", a.pickDomain())})
		at += d + a.drawDuration() - 10*time.Second
		sites[0], sites[1] = sites[1], sites[0]
	}
}

// drawUnnoticedRoundTrip lets the other site take over, work, and hand everything back, all while a site is down.
// That site has a keep, and a freeze that may have missed its standby.
func (a *siteGenerator) drawUnnoticedRoundTrip(at time.Duration) {
	const opened, back = 200 * time.Second, 4 * time.Minute
	sites, scopes := someOf(a.generator, 2, a.authorities), someOf(a.generator, 2, a.scopes)
	at = min(at, settled+SiteLength-back-2*time.Minute)
	plan := a.extraJob(at, scopes[0].Name)
	plan.Pipeline, plan.KeepFor = plan.Job, back+time.Minute
	a.addJob(plan)
	at += 15 * time.Second
	a.addLine(at-a.UpTo(12*time.Second), story.FreezeScopes{Pattern: "acme/" + scopes[1].Name, For: back + time.Minute})
	a.addLine(at, story.KillSite{Authority: sites[0].Name, For: back})
	a.addLine(at+time.Minute, story.TakeOver{Authority: sites[1].Name, Domain: "*", For: 30 * time.Second})
	a.addLine(at+opened, story.OpenDomain{Domain: "*"})
	for _, n := range []story.Node{a.nodes[0], a.nodes[len(a.nodes)-1]} { // one of each site
		hotfix := a.extraJob(at+opened+time.Second, scopes[0].Name)
		hotfix.On, hotfix.Wait = n.Name, 10*time.Second
		a.addJob(hotfix)
	}
	for _, d := range a.domains {
		a.addLine(at+oneOf(a.generator, back-15*time.Second, back+10*time.Second), story.Handover{Domain: d, To: sites[0].Name, Offline: true})
	}
	apply := a.extraJob(at+back+a.drawDuration(), scopes[0].Name)
	apply.Pipeline, apply.IfKept = plan.Pipeline, true
	a.addJob(apply)
	a.addJob(a.extraJob(at+back+a.drawDuration(), scopes[1].Name))
}

// handoverDuringJob begins a handover before a holder asks for more.
func (a *siteGenerator) handoverDuringJob(at time.Duration) {
	scopes := someOf(a.generator, 2, oneOf(a.generator, a.scopes, a.scopes[:2])) // the first two have a domain in common
	holder := a.extraJob(at, scopes[0].Name)
	holder.Calls, holder.Each = 2, 3*time.Second
	a.addJob(holder)
	a.addLine(holder.at+time.Second, story.Handover{
		Domain:  oneOf(a.generator, "acme/environment:*", a.pickDomain()),
		Timeout: drawValueOrZero(a.generator, 4, a.drawLongDuration()),
	})
	nested := a.nestedJob(holder, scopes[1].Name)
	nested.at = holder.at + 4*time.Second
	a.addJob(nested)
	if a.OneIn(3) {
		a.drawKeyedJobs(holder)
	}
}

func (a *siteGenerator) drawRestore(at time.Duration) {
	site := a.pickSite()
	a.addLine(max(at-a.drawLongDuration()-a.drawLongDuration(), settled), story.Dump{Authority: site})
	a.addLine(at, story.Restore{Authority: site, Failover: a.OneIn(3), Forget: a.OneIn(2)})
	if a.OneIn(3) {
		a.addLine(at, story.KillSite{Authority: site, For: a.drawDuration()})
	}
}

// drawWrongClock sets the clock of a database, for good or for a while. One that is days behind is corrected.
func (a *siteGenerator) drawWrongClock(at time.Duration) {
	site := a.pickSite()
	by := a.drawClockStep()
	until := min(at+a.drawLongDuration(), settled+SiteLength)
	if a.OneIn(8) {
		by = -72 * time.Hour
	}
	if by < -2*time.Hour && at > until { // the story ends before it, and the correction alone would put the clock days ahead
		return
	}
	a.addLine(at, story.StepStoreClock{Authority: site, By: by})
	if by < -2*time.Hour || a.OneIn(2) {
		a.addLine(until, story.StepStoreClock{Authority: site, By: -by})
	}
}

func (a *siteGenerator) drawHandover(at time.Duration) {
	d := a.pickDomain()
	if a.OneIn(3) {
		a.drawCompetingJobs(at, a.drawDuration())
	}
	a.addLine(at, story.Handover{Domain: d, Offline: a.OneIn(3), Timeout: drawValueOrZero(a.generator, 4, a.drawDuration())})
	switch a.IntN(5) {
	case 0:
		a.addLine(at+a.UpTo(oneOf(a.generator, 2*time.Second, 15*time.Second)), story.CancelHandover{Domain: d})
	case 1:
		a.addLine(at+a.drawDuration(), story.Handover{Domain: d, Offline: a.OneIn(3)})
	}
}

func (a *siteGenerator) drawStandbyChange(at time.Duration) {
	d := a.pickDomain()
	a.addLine(at, oneOf[story.Verb](a.generator, story.LetGo{Domain: d}, story.NameStandby{Domain: d, Offline: a.OneIn(2)}))
	if a.OneIn(2) {
		a.addLine(at+a.drawDuration(), oneOf[story.Verb](a.generator, story.LetGo{Domain: d}, story.NameStandby{Domain: d, Offline: a.OneIn(2)}))
	}
}

func (a *siteGenerator) replicaFault(at time.Duration) {
	kind := oneOf[story.Verb](a.generator, story.CrashReplica{}, story.FreezeReplica{}, story.SlowStore{}, story.FailStore{})
	a.addLine(at, a.authorityFault(kind, target{authority: oneOf(a.generator, a.authorities...)}))
}

// NodeFaults lists the faults of nodes that stories of two sites have.
func NodeFaults() []story.Verb {
	return []story.Verb{
		story.Delay{}, story.Partition{}, story.Crash{}, story.PowerCut{}, story.Freeze{},
		story.Drift{}, story.StepClock{},
	}
}

func (a *siteGenerator) nodeFault(at time.Duration) {
	on := job{Run: story.Run{On: oneOf(a.generator, a.nodes...).Name}}
	a.addLine(at, a.drawFault(oneOf(a.generator, NodeFaults()...), target{job: on}))
}
