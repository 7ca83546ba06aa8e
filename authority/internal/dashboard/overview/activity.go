package overview

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// MaxBusyScopes is how many scopes an Activity names.
const MaxBusyScopes = 12

// Activity says who holds what and who waits. It stays short, however many scopes are busy.
type Activity struct {
	// Busy has scopes that are held or waited for, the longest wait first, and then the newest holder.
	Busy []BusyScope
	// Folded counts the other busy scopes by kind, the largest group first.
	Folded []FoldedScopes

	HeldScopes int
	// WaitingJobs leaves out the standbys of controllers, which wait for as long as all is well.
	WaitingJobs int
	// OldestWait is since when the first of WaitingJobs waits.
	OldestWait time.Time
}

// BusyScope is a scope that is held or waited for.
type BusyScope struct {
	*Scope
	// Jobs is the queue without the standbys of controllers.
	Jobs []*waitqueue.Waiter

	oldestWait time.Time // of Jobs
}

// Standbys counts the controllers that wait to take over from the holder.
func (s BusyScope) Standbys() int { return len(s.Queue) - len(s.Jobs) }

// FoldedScopes stands for the busy scopes of one kind that an Activity does not name.
type FoldedScopes struct {
	Kind        scope.Kind
	Scopes      int
	Leases      int
	Nodes       int // that hold the leases
	WaitingJobs int
}

func (b *Board) buildActivity() Activity {
	var a Activity
	var waitedFor, others []BusyScope
	for _, s := range b.scopes {
		if len(s.Held) > 0 {
			a.HeldScopes++
		}
		busy := newBusyScope(s)
		if len(busy.Jobs) > 0 {
			waitedFor = append(waitedFor, busy)
		} else if len(s.Held) > 0 {
			others = append(others, busy)
		}
	}
	slices.SortFunc(waitedFor, compareLongestWaitFirst)
	slices.SortFunc(others, compareWorstFirst)
	a.WaitingJobs = countWaitingJobs(waitedFor)
	if len(waitedFor) > 0 {
		a.OldestWait = waitedFor[0].oldestWait
	}

	waitedFor = slices.DeleteFunc(waitedFor, BusyScope.hasOnlyTimedBlock)
	named, unnamed := pickFromEachKind(waitedFor, MaxBusyScopes)
	namedOthers, unnamedOthers := pickFromEachKind(others, MaxBusyScopes-len(named))
	a.Busy = slices.Concat(named, namedOthers)
	a.Folded = foldByKind(slices.Concat(unnamed, unnamedOthers))
	return a
}

func newBusyScope(s *Scope) BusyScope {
	busy := BusyScope{Scope: s}
	if len(s.Queue) == 0 {
		return busy
	}
	held := s.set.Held[s.Scope]
	for _, w := range s.Queue {
		if operator.IsStandby(w, held) {
			continue
		}
		if len(busy.Jobs) == 0 {
			busy.oldestWait = w.FirstAskedAt()
		}
		busy.oldestWait = clock.PickEarlier(busy.oldestWait, w.FirstAskedAt())
		busy.Jobs = append(busy.Jobs, w)
	}
	return busy
}

// hasOnlyTimedBlock reports whether Board.Reopening says all that there is to say about s.
func (s BusyScope) hasOnlyTimedBlock() bool {
	return s.Closure != nil && s.Closure.Verdict.Step == operator.StepAwaitTime && len(s.Held) == 0
}

func compareLongestWaitFirst(x, y BusyScope) int {
	return cmp.Or(x.oldestWait.Compare(y.oldestWait), cmp.Compare(x.Name, y.Name))
}

// compareWorstFirst takes scopes that are held. Among equals, a new job comes before a controller that has run for days.
func compareWorstFirst(x, y BusyScope) int {
	return cmp.Or(x.State.Compare(y.State), y.lastGrant().Compare(x.lastGrant()), cmp.Compare(x.Name, y.Name))
}

func (s *Scope) lastGrant() (last time.Time) {
	for _, h := range s.Held {
		last = clock.PickLater(last, h.Lease.AcquiredAt)
	}
	return last
}

// pickFromEachKind picks up to limit scopes, and keeps their order. The kinds take turns, so that 200 shards do not
// hide one deployment.
func pickFromEachKind(scopes []BusyScope, limit int) (picked, rest []BusyScope) {
	turns := make([]int, len(scopes))
	indexes := make([]int, len(scopes))
	seen := map[scope.Kind]int{}
	for i, s := range scopes {
		turns[i] = seen[s.kind()]
		indexes[i] = i
		seen[s.kind()]++
	}
	slices.SortStableFunc(indexes, func(x, y int) int { return cmp.Compare(turns[x], turns[y]) })
	pickedIndexes := indexes[:min(limit, len(indexes))]
	for i, s := range scopes {
		if slices.Contains(pickedIndexes, i) {
			picked = append(picked, s)
		} else {
			rest = append(rest, s)
		}
	}
	return picked, rest
}

func (s *Scope) kind() scope.Kind { return s.Scope.Kind() }

func foldByKind(scopes []BusyScope) []FoldedScopes {
	byKind := map[scope.Kind][]BusyScope{}
	for _, s := range scopes {
		byKind[s.kind()] = append(byKind[s.kind()], s)
	}
	var out []FoldedScopes
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		out = append(out, foldScopes(kind, byKind[kind]))
	}
	slices.SortStableFunc(out, func(x, y FoldedScopes) int { return cmp.Compare(y.Scopes, x.Scopes) })
	return out
}

func foldScopes(kind scope.Kind, scopes []BusyScope) FoldedScopes {
	folded := FoldedScopes{Kind: kind, Scopes: len(scopes), WaitingJobs: countWaitingJobs(scopes)}
	nodes := map[*Node]bool{}
	for _, s := range scopes {
		folded.Leases += len(s.Held)
		for _, h := range s.Held {
			if h.Node != nil {
				nodes[h.Node] = true
			}
		}
	}
	folded.Nodes = len(nodes)
	return folded
}

// countWaitingJobs counts a job once, also if it waits for several of the scopes.
func countWaitingJobs(scopes []BusyScope) int {
	jobs := map[string]bool{}
	for _, s := range scopes {
		for _, w := range s.Jobs {
			jobs[w.ID] = true
		}
	}
	return len(jobs)
}
