package waitqueue

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Turn is the result of trying to serve a waiter.
type Turn int

// The outcomes of a turn.
const (
	Done   Turn = 1 // it was granted, or has left: the next one's turn comes
	Stays  Turn = 2 // it has to wait, and keeps its position in all of its queues
	Passes Turn = 3 // it is parked: it keeps its position and blocks nobody
	// Undecided: it may be next, and it is tried again soon. Nobody passes it meanwhile.
	Undecided Turn = 4
)

// ServeAt tries to serve waiters in queue order.
//
// Each scope is strictly head-of-line: what a waiter cannot have yet is not
// given to one that comes later, and a waiter for a set keeps its position in all
// of its queues until all of them can be granted together. turn grants a request if it
// can, and is called only for requests with no other one before them. A request that takes
// no units of a scope waits for nobody there, and blocks nobody.
//
// There is one exception: a request for one scope may pass earlier requests for sets of
// scopes, if each of them still allows that at the time now. See [Waiter.LetsPass].
func ServeAt(now time.Time, waiters []Waiter, turn func(Waiter) Turn) {
	kept := map[scope.Scope]bool{}       // scopes for which an earlier request still waits
	impassable := map[scope.Scope]bool{} // the kept scopes where nobody may pass that request
	for _, w := range SortedByQueueOrder(waiters) {
		isBehindAnother := slices.ContainsFunc(w.ScopeRequests, func(a ScopeRequest) bool {
			if !w.Takes(a) {
				return false
			}
			return impassable[a.Scope] || (w.IsSet() && kept[a.Scope]) // a set passes nobody
		})
		if isBehindAnother && w.Parked != "" {
			continue
		}
		outcome := Stays
		if !isBehindAnother {
			outcome = turn(w)
		}
		if outcome != Stays && outcome != Undecided {
			continue
		}
		for _, a := range w.ScopeRequests {
			if !w.Takes(a) {
				continue
			}
			kept[a.Scope] = true
			if outcome == Undecided || !w.LetsPass(a.Scope, now) {
				impassable[a.Scope] = true
			}
		}
	}
}

// SortedByQueueOrder returns a sorted copy of waiters.
func SortedByQueueOrder(waiters []Waiter) []Waiter {
	return slices.SortedFunc(slices.Values(waiters), func(a, b Waiter) int {
		return a.Key().Compare(b.Key())
	})
}
