package draw

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// What every history has at least.
const (
	Length = 5 * time.Minute
	Nodes  = 2
	Grants = 30
	Calls  = 60
)

// busy is the time in which jobs start and faults strike.
const busy = Length - 20*time.Second

// generator writes one story.
type generator struct {
	agenda.Dice
	seed        uint64
	kind        string // of story: one site or two
	lines       story.Story
	authorities []story.Authority
	nodes       []story.Node
	scopes      []story.Scope
	jobs        []job
	begin, busy time.Duration // jobs start between these
}

func newGenerator(kind string, seed uint64, begin, busy time.Duration) *generator {
	return &generator{Dice: agenda.NewDice(kind, seed), seed: seed, kind: kind, begin: begin, busy: busy}
}

// Story returns the story of a seed.
func Story(seed uint64) story.Story {
	a := newGenerator("story", seed, 0, busy)
	a.drawSetup()
	a.drawJobs()
	a.drawFaults()
	a.drawJobFeatures()
	a.drawAuthorityFeatures()
	a.drawFeature("unseen scopes", 15, a.loseScope)
	a.drawFeature("power cut at a grant", 25, a.cutPowerAtGrant)
	a.drawFeature("lowered ordinals", 15, func() { a.drawMistypedOrdinal("") })
	a.drawFeature("unlisted devices", 50, a.varyInventory)
	a.drawFeature("new device", 25, a.useNewDevice)
	a.drawFeature("forgotten node", 10, a.loseNode)
	a.drawFeature("early end of recoveries", 40, a.endRecoveriesEarly)
	a.drawFeature("paused machines", 35, a.pauseGuests)
	a.addLine(Length, story.Fill{Scope: a.scopes[0].Name, Grants: Grants, Calls: Calls})
	slices.SortStableFunc(a.lines, func(x, y story.Line) int { return cmp.Compare(x.At, y.At) })
	return a.lines
}

// drawJobFeatures changes the jobs that were drawn, and adds what users do beside them.
func (a *generator) drawJobFeatures() {
	a.drawFeature("priorities", 100, a.drawPriorities)
	a.drawFeature("queue rules", 60, a.drawQueueRules)
	a.drawFeature("pipelines", 100, a.drawPipelines)
	a.drawFeature("actions", 100, a.useActions)
	a.drawFeature("grace", 70, a.useGrace)
	a.drawFeature("survivors", 60, a.leaveSurvivors)
	a.drawFeature("jobs with steps", 60, a.useJobsWithSteps)
	a.drawFeature("gated holds", 70, a.useGatedHolds)
	a.drawFeature("keep-alives", 50, a.useKeepAlives)
	a.drawFeature("silence needs free", 40, a.limitSilenceToFree)
}

// drawAuthorityFeatures draws what the authorities offer, their releases, and their failovers.
func (a *generator) drawAuthorityFeatures() {
	a.drawFeature("failovers", 100, a.drawFailovers)
	a.drawFeature("devices", 33, a.useDevices)
	a.drawFeature("delegation", 50, a.useDelegation)
	a.drawFeature("lost grants", 25, a.loseGrants)
	a.drawFeature("lost restrictions", 25, a.loseRestrictions)
	a.drawFeature("checks", 50, a.useChecks)
	a.drawFeature("slow failovers", 35, a.slowFailover)
	a.drawFeature("older replicas", 15, a.useOlderReplicas)
	a.drawFeature("reset hooks", 50, a.varyHooks)
	a.drawFeature("timed blocks", 50, a.useTimedBlocks)
	a.drawFeature("interruptions", 50, a.coverInterruptions)
	a.drawFeature("leases that end with their job", 50, a.tieLeasesToJobs)
	a.drawFeature("fenced jobs", 50, a.fenceJobs)
	a.drawFeature("cancels by default", 60, a.cancelByDefault)
	a.drawFeature("shared holders", 50, a.useSharedLeases)
	a.drawFeature("remote commands", 50, a.useRemoteCommands)
	a.drawFeature("stopped steps", 50, a.stopSteps)
	a.drawFeature("idle jobs", 50, a.useIdleJobs)
	a.drawFeature("consoles", 40, a.holdConsoles)
	a.drawFeature("interrupted programs", 40, a.interruptProgram)
	a.drawFeature("controllers", 50, a.nameControllers)
	a.drawFeature("quick connections", 70, a.cutQuickConnections)
	a.completeInventory()
}

// drawFeature calls draw in so many of a hundred stories. Each feature has dice of its own, so that a
// change to one leaves most choices of the others as they were.
func (a *generator) drawFeature(name string, percent int, draw func()) {
	a.Dice = agenda.NewDice(a.kind+" "+name, a.seed)
	if a.IntN(100) < percent {
		draw()
	}
}

func (a *generator) addLine(at time.Duration, v story.Verb) {
	a.lines = append(a.lines, story.Line{At: at, Do: v})
}

func oneOf[T any](a *generator, list ...T) T { return list[a.IntN(len(list))] }

// someOf returns n different ones.
func someOf[T any](a *generator, n int, list []T) []T {
	out := make([]T, n)
	for i, at := range a.Perm(len(list))[:n] {
		out[i] = list[at]
	}
	return out
}

// drawValueOrZero returns value with a chance of one in n, and otherwise the zero value.
func drawValueOrZero[T any](a *generator, n int, value T) (out T) {
	if a.OneIn(n) {
		return value
	}
	return out
}

// drawDuration returns a duration that is as likely a moment as it is longer than a session.
func (a *generator) drawDuration() time.Duration {
	return a.UpTo(oneOf(a, time.Second, 8*time.Second, 20*time.Second, 40*time.Second))
}

// drawSetup draws scopes, authorities and nodes.
func (a *generator) drawSetup() {
	names := []string{"environment:prod", "migration:db", "device:board", "workflow-group:ci", "test-account:pool"}
	for _, name := range someOf(a, 2+a.IntN(2), names) {
		a.drawScope(name)
	}
	a.drawAuthority("east", []string{"a", "b", "c"}[:Nodes+drawValueOrZero(a, 5, 1)])
	if a.OneIn(30) {
		a.drawAuthority("west", []string{"x", "y"})
	}
}

func (a *generator) drawScope(name string) {
	s := story.Scope{
		Name:             name,
		Capacity:         drawValueOrZero(a, 4, 2+a.IntN(2)),
		MaxHold:          drawValueOrZero(a, 5, oneOf(a, 10*time.Second, 25*time.Second)),
		SupersedeTimeout: drawValueOrZero(a, 2, 6*time.Second),
		Hard:             a.OneIn(3),
	}
	s.Cleanup = s.SupersedeTimeout > 0
	a.scopes = append(a.scopes, s)
	a.addLine(0, s)
}

func (a *generator) drawAuthority(name string, nodes []string) {
	site := story.Authority{
		Name:     name,
		Replicas: 2 + drawValueOrZero(a, 8, 1),
		MaxTTL:   drawValueOrZero(a, 3, 30*time.Second),
		Sweep:    2500*time.Millisecond - drawValueOrZero(a, 10, 1500*time.Millisecond), // idle sweeps cost much of a history
		Pace:     oneOf[time.Duration](a, 1, 5, 30) * time.Millisecond,
		OnCall:   drawValueOrZero(a, 2, 8*time.Second),
		Hasty:    a.OneIn(3),
	}
	a.authorities = append(a.authorities, site)
	a.addLine(0, site)
	fetchCost := drawValueOrZero(a, 2, 10*time.Millisecond+a.UpTo(50*time.Millisecond))
	for _, node := range nodes {
		n := story.Node{
			Name:      node,
			Authority: name,
			TTL:       cmp.Or(drawValueOrZero(a, 10, 10*time.Second), site.MaxTTL),
			FetchCost: fetchCost,
			Jitter:    oneOf[time.Duration](a, 0, 10, 80) * time.Millisecond,
		}
		n.Claims = n.Jitter == 10*time.Millisecond
		a.nodes = append(a.nodes, n)
		a.addLine(0, n)
	}
}

// drawQueueRules changes the scopes and jobs that were drawn: sets can be passed, more jobs ask for
// sets, and some replace those that wait.
func (a *generator) drawQueueRules() {
	latest := oneOf(a, 1, 2, 5)
	for i, line := range a.lines {
		switch v := line.Do.(type) {
		case story.Scope:
			if !a.OneIn(4) {
				v.PassFor, v.MaxHold = time.Second+a.drawDuration(), cmp.Or(v.MaxHold, time.Minute)
			}
			a.lines[i].Do = v
		case story.Run:
			j := job{Run: v}
			isStandalone := j.Inside == "" && j.After == ""
			if len(j.Scopes) == 1 && isStandalone && a.OneIn(4) {
				a.wantTwoScopes(&j)
			}
			j.Latest = !j.Supersede && a.OneIn(latest)
			a.lines[i].Do = j.Run
		}
	}
}
