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
	a.drawFeature("calm handover", 25, func() { a.handoverDuringJob(settled) }) // a fault excuses a deadlock
	a.drawFeature("lowered ordinals", 25, func() { a.drawMistypedOrdinal("acme/environment:*") })
	a.drawFeature("copied block", 20, a.blockBeforeTakeover)
	a.lines = a.lines.Until(settled + SiteLength)
	a.addLine(settled+SiteLength, story.WayBack{Domain: "*"})
	a.drawFeature("work alone", 25, a.drawWorkBeforeJoin)
	a.drawAuthorityFeatures()
	a.drawFeature("unlisted devices", 50, a.varyInventory)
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
