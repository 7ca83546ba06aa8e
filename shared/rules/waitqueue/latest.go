package waitqueue

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Replacement is what a new request in mode latest does to the requests that wait.
type Replacement struct {
	Waiter   Waiter   // the new request, at the position of the earliest one that it replaces
	Replaced []Waiter // they leave when the new request is granted or joins the queue
	Newer    *Waiter  // not nil: the new request came late, and this one replaces it at once
}

// Latest decides between w, which was just enqueued, and the requests that wait (DESIGN 3, Group
// modes). Only a request in mode latest replaces others, and only if it is Replaceable itself: a
// migration is no newer version of the deployment that waits.
//
// w takes over their position, because with frequent requests none would reach the head of a queue
// that it shares with other work. It keeps its own priority.
//
// The scopes must be exactly the same. Otherwise the jobs of two branches would replace each other
// just because they share a runner fleet.
func Latest(w Waiter, waiting []Waiter, aging time.Duration) Replacement {
	out := Replacement{Waiter: w}
	if !w.Replaceable {
		return out
	}
	for _, other := range SortedByQueueOrder(waiting) {
		if !w.isSameWork(other) {
			continue
		}
		older := w.IsOlderThan(other)
		switch {
		case older && other.Replaceable && w.canBeReplaced():
			return Replacement{Waiter: w, Newer: &other}
		case !older && other.canBeReplaced():
			out.Replaced = append(out.Replaced, other)
			at := other.Placed().Add(-time.Microsecond) // no tie with other
			if at.Before(out.Waiter.Placed()) {
				out.Waiter.PlacedAt = at
			}
		}
	}
	out.Waiter = out.Waiter.Prioritize(w.Priority, aging)
	return out
}

func (w Waiter) canBeReplaced() bool {
	reserved := slices.ContainsFunc(w.ScopeRequests, func(a ScopeRequest) bool { return a.Reservation != "" })
	return (w.Supersedable || w.Replaceable) && !reserved
}

// startsNewWork reports whether w asks to begin work. An heir and the next job of a pipeline that keeps a
// scope continue work that has begun.
func (w Waiter) startsNewWork() bool {
	continuesWork := w.Heir || w.Continues || w.IfKept
	return w.Purpose == lease.Work && !continuesWork
}

// isSameWork reports whether two requests are versions of one job: they ask for the same scopes,
// and belong to different pipelines.
func (w Waiter) isSameWork(other Waiter) bool {
	switch {
	case !w.startsNewWork() || !other.startsNewWork():
		return false
	case w.Ordinal != 0 && w.Ordinal == other.Ordinal:
		return false
	case w.sharesPipelineWith(other):
		return false
	}
	theirs := other.Scopes()
	isOnlyOurs := func(a ScopeRequest) bool { return !slices.Contains(theirs, a.Scope) }
	return len(w.ScopeRequests) == len(theirs) && !slices.ContainsFunc(w.ScopeRequests, isOnlyOurs)
}

// sharesPipelineWith reports whether the two requests are parts of one operation.
func (w Waiter) sharesPipelineWith(other Waiter) bool {
	return slices.ContainsFunc(lease.Wholes(w.Lineage), func(whole string) bool { return lease.PartOf(other.Lineage, whole) })
}

// IsOlderThan reports whether w, which arrives now, is older than a request that waits. Ordinals
// decide where both have one. Without them only a request that is sent again can be older, and
// never older than its own former attempt.
func (w Waiter) IsOlderThan(other Waiter) bool {
	if w.Ordinal != 0 && other.Ordinal != 0 {
		return w.Ordinal < other.Ordinal
	}
	isOwnAttempt := w.Node == other.Node && w.Holder == other.Holder && w.Lineage == other.Lineage
	isSentAgain := !w.AskedAt.IsZero()
	return !isOwnAttempt && isSentAgain && w.AskedAt.Before(other.FirstAskedAt())
}

// FirstAskedAt returns when the job of w first asked, also if this request is a retry.
func (w Waiter) FirstAskedAt() time.Time { return cmp.Or(w.AskedAt, w.EnqueuedAt) }
