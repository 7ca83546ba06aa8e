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

// head names the first requests of a queue that have to wait. A zero key means that there is none.
type head struct {
	first      waitqueue.Key
	impassable waitqueue.Key // the first one that a request for this scope alone may not pass
}

// blocks reports whether w has to wait for a request before it.
func (h head) blocks(w waitqueue.Waiter) bool {
	if w.IsSet() {
		return earlier(h.first, w.Key())
	}
	return earlier(h.impassable, w.Key())
}

// with returns the head after a request has joined the queue.
func (h head) with(k waitqueue.Key, passable bool) head {
	if !earlier(h.first, k) {
		h.first = k
	}
	if !passable && !earlier(h.impassable, k) {
		h.impassable = k
	}
	return h
}

// earlier reports whether there is a request with the key k, and it goes before other.
func earlier(k, other waitqueue.Key) bool { return k.ID != "" && k.Compare(other) < 0 }

// mayPass reports whether the policy lets a request such as w pass waiting sets.
func (s *state) mayPass(w waitqueue.Waiter) bool {
	return !w.IsSet() && w.Takes(w.Asks[0]) && s.policy(w.Asks[0].Scope).PassFor > 0
}

// letsPass reports whether others may pass w. They may not while w itself may be next.
func (s *state) letsPass(f lease.Facts, w waitqueue.Waiter, sc scope.Scope) bool {
	return w.LetsPass(sc, f.Now) && !s.queues.undecided[w.ID]
}

// lockSetsBefore runs the transaction again with the scopes of the sets in the queue of w, if w
// could pass a set whose turn is undecided. A request that cannot wait needs that decision now.
func (s *state) lockSetsBefore(f lease.Facts, w waitqueue.Waiter) {
	sc := w.Asks[0].Scope
	set, ok := s.waiter(s.queues.heads[s.id(sc)].impassable.ID)
	if w.IsSet() || !ok || !set.LetsPass(sc, f.Now) {
		return
	}
	for _, other := range s.waitingFor([]scope.Scope{sc}) {
		if !s.locked(other) {
			s.wider = append(s.wider, other.Scopes()...)
		}
	}
}

// behindSet says which set keeps w from its scope, or returns "".
func (s *state) behindSet(f lease.Facts, w waitqueue.Waiter) string {
	sc := w.Asks[0].Scope
	first := s.queues.heads[s.id(sc)].first
	if w.IsSet() || !w.Takes(w.Asks[0]) || !earlier(first, w.Key()) {
		return ""
	}
	set, _ := s.waiter(first.ID)
	if why := set.WhyKept(sc, f.Now); why != "" {
		return set.Holder.String() + " is served first: it " + why
	}
	return ""
}

// notePassed notes the set that w has passed with its grant, if there is one.
func (s *state) notePassed(w waitqueue.Waiter) {
	if !s.mayPass(w) || s.queues.changed.rows[w.ID].State != waitqueue.Granted {
		return
	}
	if set := s.first(w.Asks[0].Scope); set != nil && set.IsSet() && earlier(set.Key(), w.Key()) {
		s.queues.passed = append(s.queues.passed, Passed{Waiter: w, Set: *set})
	}
}
