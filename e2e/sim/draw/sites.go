package draw

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// SiteLength is for how long faults and jobs come in a history of two sites, after they have joined.
const SiteLength = 10 * time.Minute

const (
	settled  = 15 * time.Second // the sites have joined, and have their first domains
	siteJobs = 12
	// longTTL lets a holder outlast the minute for which its site must be down before a take-over.
	longTTL = 2 * time.Minute
)

// siteGenerator writes a story of two sites.
type siteGenerator struct {
	*generator
	domains []string
}

// Sites returns the story of two sites for a seed. These seeds have nothing to do with those of Story.
func Sites(seed uint64) story.Story {
	a := siteGenerator{generator: newGenerator("sites", seed, settled, settled+SiteLength-20*time.Second)}
	a.drawSetup()
	a.drawDomains()
	for len(a.jobs) < siteJobs {
		a.drawJobGroup(a.randomTime())
	}
	plots := someOf(a.generator, 3+a.IntN(5), a.listScenarios())
	if a.OneIn(10) {
		plots = a.listSnapshotScenarios()
	}
	for range 5 + a.IntN(6) {
		at := a.randomTime()
		for range 1 + a.IntN(3) {
			oneOf(a.generator, plots...)(at)
			at += a.UpTo(oneOf(a.generator, 50*time.Millisecond, 2*time.Second, 15*time.Second))
		}
	}
	a.drawJobFeatures()
	a.drawFeature("calm handover", 25, a.drawCalmHandover)
	a.drawFeature("lowered ordinals", 25, func() { a.drawMistypedOrdinal("acme/environment:*") })
	a.drawFeature("copied block", 20, a.blockBeforeTakeover)
	a.drawFeature("paused machines", 25, a.pauseGuests)
	a.lines = a.lines.Until(settled + SiteLength)
	a.addLine(settled+SiteLength, story.WayBack{Domain: "*"})
	a.drawFeature("work alone", 25, a.drawWorkBeforeJoin)
	a.drawAuthorityFeatures()
	a.drawFeature("unlisted devices", 50, a.varyInventory)
	a.drawFeature("early end of recoveries", 40, a.endRecoveriesEarly)
	a.drawFeature("lost runner", 20, a.loseRunner)
	a.drawFeature("controllers", 50, a.nameControllers)
	slices.SortStableFunc(a.lines, func(x, y story.Line) int { return cmp.Compare(x.At, y.At) })
	return a.lines
}

func (a *siteGenerator) randomTime() time.Duration { return settled + a.UpTo(SiteLength) }
func (a *siteGenerator) pickSite() string          { return oneOf(a.generator, a.authorities...).Name }
func (a *siteGenerator) pickDomain() string        { return oneOf(a.generator, a.domains...) }

func (a *siteGenerator) drawSetup() {
	for _, name := range []string{"environment:eu-1", "environment:us-1", "workflow-group:ci", "test-account:pool", oneOf(a.generator, "migration:db", "device:board")} {
		s := story.Scope{Name: name, Capacity: drawValueOrZero(a.generator, 6, 2)}
		a.scopes = append(a.scopes, s)
		a.addLine(0, s)
	}
	for i, name := range []string{"east", "west"} {
		site := story.Authority{
			Name:     name,
			Site:     true,
			Replicas: 1 + drawValueOrZero(a.generator, 3, 1),
			MaxTTL:   oneOf(a.generator, 15*time.Second, 30*time.Second, time.Minute, time.Minute, longTTL),
			Sweep:    2500 * time.Millisecond,
			Pace:     oneOf[time.Duration](a.generator, 1, 5, 30) * time.Millisecond,
			OnCall:   drawValueOrZero(a.generator, 2, 8*time.Second),
		}
		a.authorities = append(a.authorities, site)
		a.addLine(0, site)
		for _, node := range [][]string{{"a", "b", "c"}, {"x", "y", "z"}}[i] {
			n := story.Node{
				Name:      node,
				Authority: name,
				TTL:       site.MaxTTL,
				Jitter:    oneOf[time.Duration](a.generator, 0, 10, 80) * time.Millisecond,
			}
			a.nodes = append(a.nodes, n)
			a.addLine(0, n)
		}
	}
}

// drawDomains lets the sites join. Some domains get a standby or go to the other site, and the rest are made
// later or never. Each has a scope of its own.
func (a *siteGenerator) drawDomains() {
	order := someOf(a.generator, 2, a.authorities)
	a.addLine(time.Second, story.Join{Authority: order[0].Name, To: order[1].Name})
	inner := someOf(a.generator, 1+a.IntN(3), []string{"acme/environment:eu-*", "acme/workflow-group:ci", "acme/test-account:*"})
	a.domains = append(inner, "acme/environment:*", oneOf(a.generator, "acme/*", "acme/*", "*"))
	for _, d := range a.domains {
		at := 6*time.Second + a.UpTo(4*time.Second)
		switch a.IntN(5) {
		case 0, 1:
			a.addLine(at, story.NameStandby{Domain: d})
		case 2, 3:
			a.addLine(at, story.Handover{Domain: d})
		}
	}
}

// drawJobGroup draws a few jobs that want the same scope, at either site.
func (a *siteGenerator) drawJobGroup(at time.Duration) {
	wanted := oneOf(a.generator, a.scopes...).Name
	for range 1 + a.IntN(3) {
		j := a.plainJob(at, wanted)
		switch a.IntN(8) {
		case 0:
			j.Calls, j.Each = 1, a.UpTo(45*time.Second)
		case 1:
			j.Wait = drawValueOrZero(a.generator, 2, a.drawDuration())
		case 2:
			a.wantTwoScopes(&j)
		}
		a.startJob(j)
		at += a.UpTo(oneOf(a.generator, 20*time.Millisecond, 4*time.Second))
	}
}

func (a *siteGenerator) startJob(j job) {
	j.Wait = min(j.Wait, time.Minute+a.UpTo(time.Minute)) // long queues cost much of a history
	j.at = max(j.at, settled)
	a.jobs = append(a.jobs, a.addJob(j))
}

// drawCompetingJobs draws a job that holds a scope from before a time until long after, and one that wants it later.
func (a *siteGenerator) drawCompetingJobs(at, later time.Duration) {
	wanted := oneOf(a.generator, a.scopes...).Name
	holder := a.plainJob(at-a.UpTo(10*time.Second), wanted)
	holder.Calls, holder.Each = 1, later+a.UpTo(40*time.Second)
	a.startJob(holder)
	a.startJob(a.plainJob(at+later+a.UpTo(10*time.Second), wanted))
}

// drawWorkBeforeJoin lets one authority work by itself before the story begins, and leave ordinals, a freeze, a
// drain and keys. The first jobs after the join meet them.
func (a *siteGenerator) drawWorkBeforeJoin() {
	const alone, lasts = 20 * time.Second, 2 * time.Minute
	for i, line := range a.lines {
		if join, ok := line.Do.(story.Join); ok {
			join.Handover = drawValueOrZero(a.generator, 2, oneOf(a.generator, "acme/*", a.pickDomain()))
			a.lines[i].Do = join
		}
		if line.At > 0 {
			a.lines[i].At += alone
		}
	}
	// The features that are drawn later must not start jobs at both authorities before the join.
	a.begin, a.busy = a.begin+alone, a.busy+alone
	for i := range a.jobs {
		a.jobs[i].at += alone
	}
	first, later := oneOf(a.generator, a.nodes...), a.begin
	for i, s := range someOf(a.generator, 3, a.scopes) {
		key, next := "early"+strconv.Itoa(i), a.extraJob(later+a.drawDuration(), s.Name)
		next.Ordinal = a.ordinalAt(next.at)
		a.addJob(next)
		a.addLine(time.Second, story.Run{
			Job:     key,
			On:      first.Name,
			Scopes:  []string{s.Name},
			Wait:    time.Second,
			Calls:   1,
			Ordinal: 1 + a.IntN(100),
		})
		a.addLine(time.Second, story.Run{Job: key + "-once", On: first.Name, Key: key})
		a.addLine(later+a.drawDuration(), story.Run{Job: key + "-again", On: oneOf(a.generator, a.nodes...).Name, Key: key})
		a.addLine(alone/2, oneOf[story.Verb](a.generator,
			story.FreezeScopes{Pattern: "acme/" + s.Name, For: a.UpTo(lasts), At: first.Authority},
			story.Drain{Scope: s.Name, For: a.UpTo(lasts), At: first.Authority}))
	}
}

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
		a.addLine(at, story.LoseMessages{Authority: site, For: d})
	case 3:
		a.addLine(at, story.DelayMessages{Authority: site, For: d, By: a.drawLongDuration()})
	default:
		a.addLine(at, story.RepeatMessages{Authority: site, For: a.drawDuration(), After: a.drawLongDuration()})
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

// drawCalmHandover is the case of handoverDuringJob that can deadlock. It comes first, because a fault excuses a deadlock.
func (a *siteGenerator) drawCalmHandover() {
	scopes := someOf(a.generator, 2, a.scopes[:2]) // they have a domain in common
	holder := a.extraJob(settled, scopes[0].Name)
	holder.Calls, holder.Each = 2, 3*time.Second
	a.addJob(holder)
	a.addLine(holder.at+time.Second, story.Handover{Domain: "acme/environment:*"})
	nested := a.nestedJob(holder, scopes[1].Name)
	nested.at = holder.at + 4*time.Second
	nested.Awaited = true
	nested.Wait = 2 * time.Minute
	a.addJob(nested)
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
	on := job{On: oneOf(a.generator, a.nodes...).Name}
	a.addLine(at, a.drawFault(oneOf(a.generator, NodeFaults()...), target{job: on}))
}
