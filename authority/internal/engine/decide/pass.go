package decide

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Passed is a request that was granted while a set waited before it (DESIGN 3, Request 3).
type Passed struct {
	Waiter waitqueue.Waiter
	Set    waitqueue.Waiter // the first one that it passed
}

// queueHead names the first requests of a queue that have to wait. A zero key means that there is none.
type queueHead struct {
	first      waitqueue.Key
	impassable waitqueue.Key // the first one that a request for this scope alone may not pass
}

// blocksWaiter reports whether w has to wait for a request before it.
func (h queueHead) blocksWaiter(w waitqueue.Waiter) bool {
	if w.IsSet() {
		return isEarlierKey(h.first, w.Key())
	}
	return isEarlierKey(h.impassable, w.Key())
}

// withWaiter returns the head after a request has joined the queue.
func (h queueHead) withWaiter(k waitqueue.Key, passable bool) queueHead {
	if !isEarlierKey(h.first, k) {
		h.first = k
	}
	if !passable && !isEarlierKey(h.impassable, k) {
		h.impassable = k
	}
	return h
}

// isEarlierKey reports whether there is a request with the key k, and it goes before other.
func isEarlierKey(k, other waitqueue.Key) bool { return k.ID != "" && k.Compare(other) < 0 }

// mayPassWaitingSets reports whether the policy lets a request such as w pass waiting sets.
func (s *txState) mayPassWaitingSets(w waitqueue.Waiter) bool {
	return !w.IsSet() && w.Takes(w.Asks[0]) && s.policyOf(w.Asks[0].Scope).PassFor > 0
}

// letsOthersPass reports whether others may pass w. They may not while w itself may be next.
func (s *txState) letsOthersPass(f lease.Facts, w waitqueue.Waiter, sc scope.Scope) bool {
	return w.LetsPass(sc, f.Now) && !s.queues.undecided[w.ID]
}

// lockSetsBefore runs the transaction again with the scopes of the sets in the queue of w, if w
// could pass a set whose turn is undecided. A request that cannot wait needs that decision now.
func (s *txState) lockSetsBefore(f lease.Facts, w waitqueue.Waiter) {
	sc := w.Asks[0].Scope
	set, ok := s.lookupWaiter(s.queues.heads[s.scopeID(sc)].impassable.ID)
	if w.IsSet() || !ok || !set.LetsPass(sc, f.Now) {
		return
	}
	for _, other := range s.waitersFor([]scope.Scope{sc}) {
		if !s.areAllScopesLocked(other) {
			s.missingLocks = append(s.missingLocks, other.Scopes()...)
		}
	}
}

// describeBlockingSet says which set keeps w from its scope, or returns "".
func (s *txState) describeBlockingSet(f lease.Facts, w waitqueue.Waiter) string {
	sc := w.Asks[0].Scope
	first := s.queues.heads[s.scopeID(sc)].first
	if w.IsSet() || !w.Takes(w.Asks[0]) || !isEarlierKey(first, w.Key()) {
		return ""
	}
	set, _ := s.lookupWaiter(first.ID)
	if why := set.WhyKept(sc, f.Now); why != "" {
		return set.Holder.String() + " is served first: it " + why
	}
	return ""
}

// recordPassedSet records the set that w has passed with its grant, if there is one.
func (s *txState) recordPassedSet(w waitqueue.Waiter) {
	if !s.mayPassWaitingSets(w) || s.queues.changed.rows[w.ID].State != waitqueue.Granted {
		return
	}
	if set := s.firstWaiter(w.Asks[0].Scope); set != nil && set.IsSet() && isEarlierKey(set.Key(), w.Key()) {
		s.queues.passed = append(s.queues.passed, Passed{Waiter: w, Set: *set})
	}
}
