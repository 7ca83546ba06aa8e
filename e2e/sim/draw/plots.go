package draw

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// plot draws something that begins at a time.
type plot func(at time.Duration)

func (a *siteAuthor) plots() []plot {
	return []plot{
		a.badLink, a.badLink, a.outage, a.disaster, a.disaster, a.restore, a.wrongClock,
		a.handover, a.handover, a.standby, a.replicaFault, a.nodeFault, a.unheardReturn, a.handoverDuringJob,
	}
}

// snapshotPlots put the machines of one site back. The link and the other site stay up: nobody else can
// notice such a restore.
func (a *siteAuthor) snapshotPlots() []plot {
	site, next := a.site(), time.Duration(0)
	snapshot := func(at time.Duration) {
		at = max(at, next)
		a.add(at, story.Dump{Authority: site})
		oneOf(a.author, a.handover, a.handover, a.standby)(at + a.span())
		next = at + time.Minute + a.long()
		a.work(next - a.UpTo(5*time.Second))
		a.add(next, story.Restore{Authority: site, Machines: true})
		next += time.Minute
	}
	return []plot{snapshot, a.wrongClock, a.handover, a.standby, a.nodeFault}
}

// long returns a duration that may outlast a take-over.
func (a *siteAuthor) long() time.Duration {
	return a.UpTo(oneOf(a.author, 2*time.Second, 20*time.Second, time.Minute, 3*time.Minute))
}

func (a *siteAuthor) badLink(at time.Duration) {
	switch site, d := a.site(), a.long(); a.IntN(5) {
	case 0, 1:
		a.add(at, story.CutLink{Authority: site, For: d, OneWay: a.OneIn(3)})
		if a.OneIn(2) {
			a.add(at+a.UpTo(d), story.Carry{Authority: a.site(), Each: a.span()})
		}
	case 2:
		a.add(at, story.LoseLetters{Authority: site, For: d})
	case 3:
		a.add(at, story.DelayLetters{Authority: site, For: d, By: a.long()})
	default:
		a.add(at, story.RepeatLetters{Authority: site, For: a.span(), After: a.long()})
	}
}

// down keeps the replicas of a site from their database.
func (a *siteAuthor) down(site string, at, d time.Duration) {
	a.add(at, oneOf[story.Verb](a.author,
		story.KillSite{Authority: site, For: d}, story.KillSite{Authority: site, For: d},
		story.StoreAway{Authority: site, For: d}, story.FreezeSite{Authority: site, For: d}))
}

func (a *siteAuthor) outage(at time.Duration) { a.down(a.site(), at, a.span()) }

// disaster takes a site down for long enough that the other one takes over. Sometimes that one is next.
func (a *siteAuthor) disaster(at time.Duration) {
	sites := someOf(a.author, 2, a.authorities)
	for range 1 + rarely(a.author, 4, 1) {
		lost, left, d := sites[0].Name, sites[1].Name, time.Minute+a.span()+a.span()
		a.contest(at, time.Minute)
		a.down(lost, at, d)
		if a.OneIn(3) { // so that it waits for an answer in its own domains
			a.down(left, at+a.UpTo(50*time.Second), a.UpTo(10*time.Second))
		}
		if a.OneIn(2) {
			a.add(at+a.UpTo(d), story.CutLink{Authority: lost, For: d + a.long(), OneWay: a.OneIn(4)})
		}
		a.add(at+time.Minute, story.TakeOver{Authority: left, Domain: oneOf(a.author, "*", "*", a.domain()), For: d - time.Minute})
		a.add(at+d+a.long(), story.OpenDomain{Domain: oneOf(a.author, "*", a.domain())})
		at, sites[0], sites[1] = at+d+a.span()-10*time.Second, sites[1], sites[0]
	}
}

// unheardReturn lets the other site take over, work, and hand everything back, all while a site is down.
// That site has a keep, and a freeze that may have missed its standby.
func (a *siteAuthor) unheardReturn(at time.Duration) {
	const opened, back = 200 * time.Second, 4 * time.Minute
	sites, scopes := someOf(a.author, 2, a.authorities), someOf(a.author, 2, a.scopes)
	at = min(at, settled+SiteLength-back-2*time.Minute)
	plan := a.extraJob(at, scopes[0].Name)
	plan.Pipeline, plan.KeepFor = plan.Job, back+time.Minute
	a.addJob(plan)
	at += 15 * time.Second
	a.add(at-a.UpTo(12*time.Second), story.FreezeScopes{Pattern: "acme/" + scopes[1].Name, For: back + time.Minute})
	a.add(at, story.KillSite{Authority: sites[0].Name, For: back})
	a.add(at+time.Minute, story.TakeOver{Authority: sites[1].Name, Domain: "*", For: 30 * time.Second})
	a.add(at+opened, story.OpenDomain{Domain: "*"})
	for _, n := range []story.Node{a.nodes[0], a.nodes[len(a.nodes)-1]} { // one of each site
		hotfix := a.extraJob(at+opened+time.Second, scopes[0].Name)
		hotfix.On, hotfix.Wait = n.Name, 10*time.Second
		a.addJob(hotfix)
	}
	for _, d := range a.domains {
		a.add(at+oneOf(a.author, back-15*time.Second, back+10*time.Second), story.Handover{Domain: d, To: sites[0].Name, Offline: true})
	}
	apply := a.extraJob(at+back+a.span(), scopes[0].Name)
	apply.Pipeline, apply.IfKept = plan.Pipeline, true
	a.addJob(apply)
	a.addJob(a.extraJob(at+back+a.span(), scopes[1].Name))
}

// handoverDuringJob begins a handover before a holder asks for more.
func (a *siteAuthor) handoverDuringJob(at time.Duration) {
	scopes := someOf(a.author, 2, oneOf(a.author, a.scopes, a.scopes[:2])) // the first two have a domain in common
	holder := a.extraJob(at, scopes[0].Name)
	holder.Calls, holder.Each = 2, 3*time.Second
	a.addJob(holder)
	a.add(holder.at+time.Second, story.Handover{Domain: oneOf(a.author, "acme/environment:*", a.domain()), Timeout: rarely(a.author, 4, a.long())})
	nested := a.nestedJob(holder, scopes[1].Name)
	nested.at = holder.at + 4*time.Second
	if a.addJob(nested); a.OneIn(3) {
		a.publish(holder)
	}
}

func (a *siteAuthor) restore(at time.Duration) {
	site := a.site()
	a.add(max(at-a.long()-a.long(), settled), story.Dump{Authority: site})
	a.add(at, story.Restore{Authority: site, Failover: a.OneIn(3), Forget: a.OneIn(2)})
	if a.OneIn(3) {
		a.add(at, story.KillSite{Authority: site, For: a.span()})
	}
}

// wrongClock sets the clock of a database, for good or for a while. One that is days behind is corrected.
func (a *siteAuthor) wrongClock(at time.Duration) {
	site, by, until := a.site(), a.step(), min(at+a.long(), settled+SiteLength)
	if a.OneIn(8) {
		by = -72 * time.Hour
	}
	if by < -2*time.Hour && at > until { // the story ends before it, and the correction alone would put the clock days ahead
		return
	}
	a.add(at, story.StepStoreClock{Authority: site, By: by})
	if by < -2*time.Hour || a.OneIn(2) {
		a.add(until, story.StepStoreClock{Authority: site, By: -by})
	}
}

func (a *siteAuthor) handover(at time.Duration) {
	d := a.domain()
	if a.OneIn(3) {
		a.contest(at, a.span())
	}
	a.add(at, story.Handover{Domain: d, Offline: a.OneIn(3), Timeout: rarely(a.author, 4, a.span())})
	switch a.IntN(5) {
	case 0:
		a.add(at+a.UpTo(oneOf(a.author, 2*time.Second, 15*time.Second)), story.CancelHandover{Domain: d})
	case 1:
		a.add(at+a.span(), story.Handover{Domain: d, Offline: a.OneIn(3)})
	}
}

func (a *siteAuthor) standby(at time.Duration) {
	d := a.domain()
	a.add(at, oneOf[story.Verb](a.author, story.LetGo{Domain: d}, story.NameStandby{Domain: d, Offline: a.OneIn(2)}))
	if a.OneIn(2) {
		a.add(at+a.span(), oneOf[story.Verb](a.author, story.LetGo{Domain: d}, story.NameStandby{Domain: d, Offline: a.OneIn(2)}))
	}
}

func (a *siteAuthor) replicaFault(at time.Duration) {
	kind := oneOf[story.Verb](a.author, story.CrashReplica{}, story.FreezeReplica{}, story.SlowStore{}, story.FailStore{})
	a.add(at, a.authorityFault(kind, target{authority: oneOf(a.author, a.authorities...)}))
}

// NodeFaults lists the faults of nodes that stories of two sites have.
func NodeFaults() []story.Verb {
	return []story.Verb{story.Delay{}, story.Partition{}, story.Crash{}, story.PowerCut{}, story.Freeze{}, story.Drift{}, story.StepClock{}}
}

func (a *siteAuthor) nodeFault(at time.Duration) {
	on := job{Run: story.Run{On: oneOf(a.author, a.nodes...).Name}}
	a.add(at, a.fault(oneOf(a.author, NodeFaults()...), target{job: on}))
}
