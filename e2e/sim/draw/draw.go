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

// firstReordered is the first seed whose story changes priorities. Package mutants relies on the
// histories of lower seeds.
const firstReordered = 300

// author writes one story.
type author struct {
	agenda.Dice
	lines       story.Story
	authorities []story.Authority
	nodes       []story.Node
	scopes      []story.Scope
	jobs        []job
	begin, busy time.Duration // jobs start between these
}

// Story returns the story of a seed.
func Story(seed uint64) story.Story {
	a := &author{Dice: agenda.NewDice("story", seed), busy: busy}
	a.cast()
	a.load()
	a.disturb()
	if seed >= firstReordered {
		a.reorder()
	}
	if seed >= firstWithQueueRules {
		a.queueRules()
	}
	if seed >= firstWithPipelines {
		a.pipelines()
	}
	if seed >= firstWithActions {
		a.useActions()
	}
	if seed >= firstWithFailovers {
		a.failovers(seed)
	} else {
		a.useOldReplicas()
	}
	if seed >= firstWithGrace {
		a.useGrace()
	}
	if seed >= firstWithDevices && a.OneIn(3) {
		a.useDevices()
	}
	if seed >= firstWithDelegation && seed%2 == 1 {
		a.useDelegation()
	}
	if seed >= firstWithLostGrants && seed%5 == 0 {
		a.loseGrants()
	}
	a.add(Length, story.Fill{Scope: a.scopes[0].Name, Grants: Grants, Calls: Calls})
	slices.SortStableFunc(a.lines, func(x, y story.Line) int { return cmp.Compare(x.At, y.At) })
	return a.lines
}

func (a *author) add(at time.Duration, v story.Verb) {
	a.lines = append(a.lines, story.Line{At: at, Do: v})
}

func oneOf[T any](a *author, list ...T) T { return list[a.IntN(len(list))] }

// someOf returns n different ones.
func someOf[T any](a *author, n int, list []T) []T {
	out := make([]T, n)
	for i, at := range a.Perm(len(list))[:n] {
		out[i] = list[at]
	}
	return out
}

// rarely returns value once in n times, and else zero.
func rarely[T any](a *author, n int, value T) (out T) {
	if a.OneIn(n) {
		return value
	}
	return out
}

// span returns a duration that is as likely a moment as it is longer than a session.
func (a *author) span() time.Duration {
	return a.UpTo(oneOf(a, time.Second, 8*time.Second, 20*time.Second, 40*time.Second))
}
