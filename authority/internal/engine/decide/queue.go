package decide

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// queues holds the waiters of a transaction: the loaded ones with the changes of the
// commands so far, and newRequests, which are in no queue yet.
type queues struct {
	changed     overlay[string, waitqueue.Waiter]
	newRequests map[string]bool
	answers     map[string][]lease.Answer // by waiter: its grants, or what it waits for
	again       map[scope.ID]bool         // queues that another transaction must serve
	later       map[scope.ID]time.Time    // time alone changes how the queue stands
	sets        [][]scope.Scope           // what to lock together for that
	moved       map[scope.ID]bool         // something of the scope has changed that its waiters may have waited for
	heads       map[scope.ID]head         // of the queues that were served, as long as nothing changes
	undecided   map[string]bool           // sets that may be next, which a transaction with all of their locks decides
	passed      []Passed
}

func newQueues() queues {
	return queues{
		newRequests: map[string]bool{}, answers: map[string][]lease.Answer{}, again: map[scope.ID]bool{}, later: map[scope.ID]time.Time{},
		moved: map[scope.ID]bool{}, heads: map[scope.ID]head{}, undecided: map[string]bool{},
	}
}

func (s *state) waiter(id string) (waitqueue.Waiter, bool) {
	if w, ok := s.queues.changed.rows[id]; ok {
		return w, true
	}
	w, ok := s.loaded.Waiters[id]
	return w, ok
}

// waitingFor lists the loaded requests that wait for any of the scopes.
func (s *state) waitingFor(scopes []scope.Scope) []waitqueue.Waiter {
	wanted := make(map[scope.Scope]bool, len(scopes))
	for _, sc := range scopes {
		wanted[sc] = true
	}
	seen := map[string]bool{}
	var out []waitqueue.Waiter
	add := func(id string) {
		w, ok := s.waiter(id)
		if !ok || seen[id] || w.State != waitqueue.Waiting {
			return
		}
		seen[id] = true
		for _, a := range w.Asks {
			if wanted[a.Scope] {
				out = append(out, w)
				return
			}
		}
	}
	for _, sc := range scopes {
		q := s.loaded.Queues[s.id(sc)]
		for _, id := range slices.Concat(q.Next, q.Parked) {
			add(id)
		}
	}
	for _, id := range s.queues.changed.order {
		add(id)
	}
	return out
}

// put stores a changed waiter. The records of its scopes count the waiters in their
// queues.
func (s *state) put(w waitqueue.Waiter) {
	s.queues.changed.put(w.ID, w)
	if s.queues.newRequests[w.ID] {
		return
	}
	if w.State != waitqueue.Waiting {
		s.count(w, -1)
	}
	for _, a := range w.Asks { // parked or not: those behind it may go on, or not
		s.markQueueChanged(s.id(a.Scope))
	}
}

// markQueueChanged notes that the queue of a scope must be served again.
func (s *state) markQueueChanged(id scope.ID) {
	s.queues.moved[id] = true
	delete(s.queues.heads, id)
}

// admit puts a new request into its queues.
func (s *state) admit(f lease.Facts, w waitqueue.Waiter) {
	delete(s.queues.newRequests, w.ID)
	s.count(w, +1)
	s.queues.changed.put(w.ID, w)
	s.goesFirst(f, w)
}

// goesFirst makes w the head of each queue in which no other request is served before it.
func (s *state) goesFirst(f lease.Facts, w waitqueue.Waiter) {
	for _, a := range w.Asks {
		if h, known := s.queues.heads[s.id(a.Scope)]; known && w.Parked == "" && w.Takes(a) {
			s.queues.heads[s.id(a.Scope)] = h.with(w.Key(), s.letsPass(f, w, a.Scope))
		}
	}
}

func (s *state) count(w waitqueue.Waiter, by int) {
	for _, a := range w.Asks {
		rec := s.record(a.Scope)
		rec.Queued = max(rec.Queued+by, 0)
		s.scopes.put(s.id(a.Scope), rec)
	}
}

// endOverdue ends the wait of requests whose time has ended, wherever they are in a queue.
func (s *state) endOverdue(f lease.Facts, scopes []scope.Scope) {
	for _, sc := range scopes {
		for _, id := range s.loaded.Queues[s.id(sc)].Overdue {
			w, _ := s.waiter(id)
			if why, _ := s.over(f, w); why != lease.NoReason && w.State == waitqueue.Waiting {
				s.expireOrPark(f, w)
			}
		}
	}
}

// serve grants the scopes to the requests that wait for them, in order.
func (s *state) serve(f lease.Facts, scopes []scope.Scope) {
	var waiting []waitqueue.Waiter
	for _, w := range s.waitingFor(scopes) {
		if w = s.expireOrPark(f, w); w.State == waitqueue.Waiting {
			waiting = append(waiting, w)
			delete(s.queues.undecided, w.ID)
		}
	}
	waitqueue.ServeAt(f.Now, waiting, func(w waitqueue.Waiter) waitqueue.Turn { return s.tryGrant(f, w) })
	for _, sc := range scopes {
		s.queues.heads[s.id(sc)] = head{}
	}
	for _, w := range waiting {
		if w, _ = s.waiter(w.ID); w.State == waitqueue.Waiting {
			s.goesFirst(f, w)
		}
	}
}

// serveAll serves every queue of the transaction once more, so that a freed scope is
// granted or marked as due (I9).
func (s *state) serveAll(f lease.Facts) {
	var queued []scope.Scope
	for id := range s.loaded.Scopes {
		rec := s.record(s.loaded.Scopes[id].Scope)
		if rec.Queued > 0 || !rec.DueAt.IsZero() || !s.turning(f, rec.Scope).IsZero() {
			queued = append(queued, rec.Scope)
		}
	}
	if len(queued) == 0 {
		return
	}
	slices.SortFunc(queued, scope.Scope.Compare)
	clear(s.queues.later)
	s.endOverdue(f, queued)
	s.serve(f, queued)
	for _, sc := range queued {
		s.mark(f, sc)
	}
}

// mark stores the time at which the queue must be served again.
func (s *state) mark(f lease.Facts, sc scope.Scope) {
	id, rec := s.id(sc), s.record(sc)
	if at := s.turning(f, sc); !at.IsZero() {
		s.wake(sc, at)
	}
	due := s.queues.later[id]
	if s.unseen(f, sc) {
		s.lookAgain([]scope.Scope{sc})
	}
	if s.queues.again[id] {
		due = store.AtOnce()
	}
	if !rec.DueAt.Equal(due) {
		rec.DueAt = due
		s.scopes.put(id, rec)
	}
}

// unseen reports whether requests that were not loaded may be next: loaded ones have left the
// queue and the rest lets others pass, or the parked ones are no longer parked.
func (s *state) unseen(f lease.Facts, sc scope.Scope) bool {
	q := s.loaded.Queues[s.id(sc)]
	parked := func(id string) bool {
		w, _ := s.waiter(id)
		return w.State == waitqueue.Waiting && w.ParkedBy == sc
	}
	if len(q.Parked) >= store.Heads && !slices.ContainsFunc(q.Parked, parked) {
		return true
	}
	sets := 0
	for _, id := range q.Next {
		switch w, _ := s.waiter(id); {
		case w.State != waitqueue.Waiting || w.Parked != "":
		case w.LetsPass(sc, f.Now):
			sets++
		default:
			return false
		}
	}
	return len(q.Next) >= store.Heads && sets < store.Heads
}

// reached reports whether every request that is served before w was loaded.
func (s *state) reached(w waitqueue.Waiter) bool {
	for _, a := range w.Asks {
		q := s.loaded.Queues[s.id(a.Scope)]
		if len(q.Next) < store.Heads || slices.Contains(q.Next, w.ID) || !w.Takes(a) {
			continue
		}
		if last := s.loaded.Waiters[q.Next[len(q.Next)-1]]; last.Key().Compare(w.Key()) < 0 {
			return false
		}
	}
	return true
}

// wake sets the time at which the queue of a scope is due, unless it is due earlier.
func (s *state) wake(sc scope.Scope, at time.Time) {
	if was, ok := s.queues.later[s.id(sc)]; !ok || at.Before(was) {
		s.queues.later[s.id(sc)] = at.Truncate(time.Microsecond)
	}
}

// queueChanged reports whether anything has changed for w since a transaction with all of
// its locks. Without this check two waiters for sets would request transactions for each
// other for ever.
func (s *state) queueChanged(f lease.Facts, w waitqueue.Waiter) bool {
	return slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool {
		id := s.id(a.Scope)
		due := s.loaded.Scopes[id].DueAt
		return s.queues.moved[id] || (!due.IsZero() && !due.After(f.Now))
	})
}

// lookAgain leaves scopes to a transaction that locks all of them.
func (s *state) lookAgain(scopes []scope.Scope) {
	for _, sc := range scopes {
		s.queues.again[s.id(sc)] = true
	}
	if !slices.ContainsFunc(s.queues.sets, func(known []scope.Scope) bool { return slices.Equal(known, scopes) }) {
		s.queues.sets = append(s.queues.sets, scopes)
	}
}
