package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// queues holds the waiters of a transaction: the loaded ones with the changes of the
// commands so far, and newRequests, which are in no queue yet.
type queues struct {
	changed       overlay[string, waitqueue.Waiter]
	newRequests   map[string]bool
	answers       map[string][]lease.Answer // by waiter: its grants, or what it waits for
	dueNow        map[scope.ID]bool         // queues that another transaction must serve
	dueAt         map[scope.ID]time.Time    // when time alone changes the state of a queue
	followUps     [][]scope.Scope           // the scopes that each follow-up transaction must lock together
	changedScopes map[scope.ID]bool         // scopes with a change that their waiters may have waited for
	heads         map[scope.ID]queueHead    // of the queues that were served, as long as nothing changes
	undecided     map[string]bool           // sets that may be next, which a transaction with all of their locks decides
	postponed     map[string]bool           // sets beyond maxCheckedScopes, which a later transaction decides
	sets          []string                  // the requests for several scopes that were loaded, or have joined a queue
	passed        []Passed
	grants        int  // of leases, in this transaction
	devicesServed bool // nothing has changed since the queues of devices were served
	awaitMerge    bool // the transaction is a part of a merge, and serves none

}

func newQueues(l store.Loaded) queues {
	var sets []string
	for id, w := range l.Waiters {
		if w.IsSet() {
			sets = append(sets, id)
		}
	}
	return queues{
		sets:          sets,
		newRequests:   map[string]bool{},
		answers:       map[string][]lease.Answer{},
		dueNow:        map[scope.ID]bool{},
		dueAt:         map[scope.ID]time.Time{},
		changedScopes: map[scope.ID]bool{},
		heads:         map[scope.ID]queueHead{},
		undecided:     map[string]bool{},
		postponed:     map[string]bool{},
	}
}

func (s *txState) lookupWaiter(id string) (waitqueue.Waiter, bool) {
	if w, ok := s.queues.changed.rows[id]; ok {
		return w, true
	}
	w, ok := s.loaded.Waiters[id]
	return w, ok
}

// waitersFor lists the loaded requests that wait for any of the scopes.
func (s *txState) waitersFor(scopes []scope.Scope) []waitqueue.Waiter {
	wanted := make(map[scope.Scope]bool, len(scopes))
	for _, sc := range scopes {
		wanted[sc] = true
	}
	seen := map[string]bool{}
	var out []waitqueue.Waiter
	add := func(id string) {
		if seen[id] {
			return
		}
		seen[id] = true
		w, ok := s.lookupWaiter(id)
		if !ok || w.State != waitqueue.Waiting {
			return
		}
		for _, a := range w.ScopeRequests {
			if wanted[a.Scope] {
				out = append(out, w)
				return
			}
		}
	}
	for _, sc := range scopes {
		q := s.loaded.Queues[s.scopeID(sc)]
		for _, id := range slices.Concat(q.Next, q.Parked) {
			add(id)
		}
	}
	for _, id := range s.queues.changed.order {
		add(id)
	}
	return out
}

// putWaiter stores a changed waiter. The records of its scopes count the waiters in their
// queues.
func (s *txState) putWaiter(w waitqueue.Waiter) {
	s.queues.changed.put(w.ID, w)
	if s.queues.newRequests[w.ID] {
		return
	}
	if w.State != waitqueue.Waiting {
		s.addToQueuedCount(w, -1)
	}
	for _, a := range w.ScopeRequests { // parked or not, the change may affect the waiters behind it
		s.markQueueChanged(s.scopeID(a.Scope))
	}
}

// markQueueChanged notes that the queue of a scope must be served again.
func (s *txState) markQueueChanged(id scope.ID) {
	s.queues.changedScopes[id] = true
	s.queues.devicesServed = false
	s.devices.lastOffer = nil
	delete(s.queues.heads, id)
}

// enqueueWaiter puts a new request into its queues.
func (s *txState) enqueueWaiter(f lease.Facts, w waitqueue.Waiter) {
	w.Covered = false // its node may be dead when its turn comes, and a live grant would then block the scope (FC-15)
	delete(s.queues.newRequests, w.ID)
	s.addToQueuedCount(w, +1)
	if w.IsSet() {
		s.queues.sets = append(s.queues.sets, w.ID)
	}
	s.queues.changed.put(w.ID, w)
	s.updateQueueHeads(f, w)
}

// updateQueueHeads makes w the head of each queue in which no other request is served before it.
func (s *txState) updateQueueHeads(f lease.Facts, w waitqueue.Waiter) {
	for _, a := range w.ScopeRequests {
		h, known := s.queues.heads[s.scopeID(a.Scope)]
		if known && w.Parked == "" && w.Takes(a) {
			s.queues.heads[s.scopeID(a.Scope)] = h.withWaiter(w.Key(), s.letsOthersPass(f, w, a.Scope))
		}
	}
}

func (s *txState) addToQueuedCount(w waitqueue.Waiter, by int) {
	for _, a := range w.ScopeRequests {
		rec := s.scopeRecord(a.Scope)
		rec.Queued = max(rec.Queued+by, 0)
		s.scopes.put(s.scopeID(a.Scope), rec)
	}
}

// expireOverdueWaiters ends the wait of requests that have timed out, wherever they are in a queue.
func (s *txState) expireOverdueWaiters(f lease.Facts, scopes []scope.Scope) {
	for _, sc := range scopes {
		for _, id := range s.loaded.Queues[s.scopeID(sc)].Overdue {
			w, _ := s.lookupWaiter(id)
			why, _ := s.waitEndReason(f, w)
			if why != lease.NoReason && w.State == waitqueue.Waiting {
				s.expireOrPark(f, w)
			}
		}
	}
}

// serveQueues grants the scopes to the requests that wait for them, in order.
func (s *txState) serveQueues(f lease.Facts, scopes []scope.Scope) {
	s.devices.grantFreeDevices(f) // a request for any device goes before later ones that name it
	var waiting []waitqueue.Waiter
	loaded := s.waitersFor(scopes)
	s.postponeSets(loaded)
	for _, w := range loaded {
		w = s.expireOrPark(f, w)
		if w.State == waitqueue.Waiting && !w.AsksForDevices() {
			waiting = append(waiting, w)
			delete(s.queues.undecided, w.ID)
		}
	}
	waitqueue.ServeAt(f.Now, waiting, func(w waitqueue.Waiter) waitqueue.Turn { return s.tryGrant(f, w) })
	for _, sc := range scopes {
		s.queues.heads[s.scopeID(sc)] = queueHead{}
	}
	for _, w := range waiting {
		w, _ = s.lookupWaiter(w.ID)
		if w.State == waitqueue.Waiting {
			s.updateQueueHeads(f, w)
		}
	}
}

// serveAllQueues serves every queue of the transaction once more, so that a freed scope is
// granted or marked as due (I9).
func (s *txState) serveAllQueues(f lease.Facts) {
	if s.queues.awaitMerge {
		return
	}
	var queued []scope.Scope
	for id := range s.loaded.Scopes {
		rec := s.scopeRecord(s.loaded.Scopes[id].Scope)
		if rec.Queued > 0 || !rec.DueAt.IsZero() || !s.nextReservationChange(f, rec.Scope).IsZero() {
			queued = append(queued, rec.Scope)
		}
	}
	if len(queued) == 0 {
		return
	}
	slices.SortFunc(queued, scope.Scope.Compare)
	clear(s.queues.dueAt)
	s.expireOverdueWaiters(f, queued)
	s.serveQueues(f, queued)
	s.devices.serveDeviceQueues(f, true) // a request that has left may have kept a device from them
	for _, sc := range appendMissing(queued, s.devices.listDueDevices()...) {
		s.storeQueueDueTime(f, sc)
	}
}

// storeQueueDueTime stores the time at which the queue must be served again.
func (s *txState) storeQueueDueTime(f lease.Facts, sc scope.Scope) {
	id := s.scopeID(sc)
	rec := s.scopeRecord(sc)
	if at := s.nextReservationChange(f, sc); !at.IsZero() {
		s.scheduleQueueCheck(sc, at)
	}
	if device.IsQueue(sc) {
		s.devices.schedulePoolRecheck(f, sc)
	}
	due := s.queues.dueAt[id]
	hasDevices := len(s.devices.inventory.Pool(sc)) > 0 // offerToUnloadedWaiters serves the rest of such a queue
	if !hasDevices && s.mayUnloadedWaiterBeNext(f, sc) {
		s.requestFollowUpTx([]scope.Scope{sc})
	}
	if s.queues.dueNow[id] {
		due = store.AtOnce()
	}
	if !rec.DueAt.Equal(due) {
		rec.DueAt = due
		s.scopes.put(id, rec)
	}
}

// mayUnloadedWaiterBeNext reports whether requests that were not loaded may be next: loaded ones have left the
// queue and the rest lets others pass, or the parked ones are no longer parked.
func (s *txState) mayUnloadedWaiterBeNext(f lease.Facts, sc scope.Scope) bool {
	q := s.loaded.Queues[s.scopeID(sc)]
	parked := func(id string) bool {
		w, _ := s.lookupWaiter(id)
		return w.State == waitqueue.Waiting && w.ParkedBy == sc
	}
	if len(q.Parked) >= store.Heads && !slices.ContainsFunc(q.Parked, parked) {
		return true
	}
	sets := 0
	for _, id := range q.Next {
		w, _ := s.lookupWaiter(id)
		if w.State != waitqueue.Waiting || w.Parked != "" {
			continue
		}
		if !w.LetsPass(sc, f.Now) {
			return false
		}
		sets++
	}
	return len(q.Next) >= store.Heads && sets < store.Heads
}

// areEarlierWaitersLoaded reports whether every request that is served before w was loaded.
func (s *txState) areEarlierWaitersLoaded(w waitqueue.Waiter) bool {
	for _, a := range w.ScopeRequests {
		q := s.loaded.Queues[s.scopeID(a.Scope)]
		if len(q.Next) < store.Heads || !w.Takes(a) {
			continue
		}
		last := s.loaded.Waiters[q.Next[len(q.Next)-1]]
		if last.Key().Compare(w.Key()) < 0 && !slices.Contains(q.Next, w.ID) {
			return false
		}
	}
	return true
}

// scheduleQueueCheck sets the time at which the queue of a scope is due, unless it is due earlier.
func (s *txState) scheduleQueueCheck(sc scope.Scope, at time.Time) {
	if was, ok := s.queues.dueAt[s.scopeID(sc)]; !ok || at.Before(was) {
		s.queues.dueAt[s.scopeID(sc)] = at.Truncate(time.Microsecond)
	}
}

// hasQueueChanged reports whether anything has changed for w since a transaction with all of
// its locks. Without this check two waiters for sets would request transactions for each
// other for ever.
func (s *txState) hasQueueChanged(f lease.Facts, w waitqueue.Waiter) bool {
	return slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return s.hasScopeChanged(f, a.Scope) })
}

// hasScopeChanged reports whether this transaction has changed a scope, or has found it due.
func (s *txState) hasScopeChanged(f lease.Facts, sc scope.Scope) bool {
	id := s.scopeID(sc)
	due := s.loaded.Scopes[id].DueAt
	return s.queues.changedScopes[id] || (!due.IsZero() && !due.After(f.Now))
}

// requestFollowUpTx leaves the queues of scopes to another transaction that locks all of them.
func (s *txState) requestFollowUpTx(scopes []scope.Scope) {
	for _, sc := range scopes {
		s.queues.dueNow[s.scopeID(sc)] = true
	}
	s.addFollowUp(scopes)
}

// addFollowUp requests a transaction for scopes, and does not mark them as due.
func (s *txState) addFollowUp(scopes []scope.Scope) {
	if !slices.ContainsFunc(s.queues.followUps, func(known []scope.Scope) bool { return slices.Equal(known, scopes) }) {
		s.queues.followUps = append(s.queues.followUps, scopes)
	}
}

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
	return !w.IsSet() && w.Takes(w.ScopeRequests[0]) && s.policyOf(w.ScopeRequests[0].Scope).PassFor > 0
}

// letsOthersPass reports whether others may pass w. They may not while w itself may be next.
func (s *txState) letsOthersPass(f lease.Facts, w waitqueue.Waiter, sc scope.Scope) bool {
	return w.LetsPass(sc, f.Now) && !s.queues.undecided[w.ID]
}

// lockSetsBefore runs the transaction again with the scopes of the sets in the queue of w, if w
// could pass a set whose turn is undecided. A request that cannot wait needs that decision now.
func (s *txState) lockSetsBefore(f lease.Facts, w waitqueue.Waiter) {
	sc := w.ScopeRequests[0].Scope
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
	sc := w.ScopeRequests[0].Scope
	first := s.queues.heads[s.scopeID(sc)].first
	if w.IsSet() || !w.Takes(w.ScopeRequests[0]) || !isEarlierKey(first, w.Key()) {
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
	if !s.maySetWaitBefore(w) {
		return
	}
	if set := s.firstWaiter(w.ScopeRequests[0].Scope); set != nil && set.IsSet() && isEarlierKey(set.Key(), w.Key()) {
		s.queues.passed = append(s.queues.passed, Passed{Waiter: w, Set: *set})
	}
}

// maySetWaitBefore is false if no request for several scopes waits before w. It does not read the whole queue.
func (s *txState) maySetWaitBefore(w waitqueue.Waiter) bool {
	return slices.ContainsFunc(s.queues.sets, func(id string) bool {
		set, _ := s.lookupWaiter(id)
		return set.State == waitqueue.Waiting && isEarlierKey(set.Key(), w.Key())
	})
}

// VerbPrioritize is an operator's decision about the order of a queue.
const VerbPrioritize Verb = "prioritize"

// NewPriority is an operator's decision to give a waiting request another priority.
type NewPriority struct {
	Request  string
	Scopes   []scope.Scope // all that the request waits for
	Priority int
	Actor    string
	Reason   string
}

// Prioritize moves a request in all of its queues at once. It loads those queues as a whole,
// because the request can move behind others that are not at their head.
func Prioritize(r NewPriority) Action {
	return Action{
		Verb:        VerbPrioritize,
		Scope:       r.Scopes[0],
		others:      r.Scopes[1:],
		waiter:      r.Request,
		wholeQueue:  true,
		mayDeadlock: true,
		queueRule:   func(s *txState, f lease.Facts) lease.Answer { return s.changePriority(f, r) },
	}
}

// changePriority only changes the order. The end of the transaction serves the queues (I9).
func (s *txState) changePriority(f lease.Facts, r NewPriority) lease.Answer {
	w, ok := s.lookupWaiter(r.Request)
	if ok && w.State == waitqueue.Waiting && s.areAllScopesLocked(w) {
		w = s.expireOrPark(f, w)
	}
	moved := w.Prioritize(r.Priority, s.decider.Aging)
	switch {
	case !ok || w.State != waitqueue.Waiting:
		return lease.Answer{Code: lease.Rejected, Reason: lease.NotWaiting, Detail: describeNotWaiting(r.Request, w)}
	case !s.areAllScopesLocked(w):
		detail := fmt.Sprintf("scopes: request %s waits for %v", w.ID, w.Scopes())
		return lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: detail}
	case moved.Validate() != nil:
		return lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: moved.Validate().Error()}
	case w.Priority == r.Priority:
		detail := fmt.Sprintf("request %s of %s has the priority %d already", w.ID, w.Holder, w.Priority)
		return lease.Answer{Code: lease.Done, Reason: lease.Unchanged, Detail: detail}
	}
	cycle := s.findDeadlockCycle(moved)
	if cycle != nil && s.findDeadlockCycle(w) == nil { // only a deadlock that the new priority causes counts
		return lease.Answer{
			Code:   lease.Rejected,
			Reason: lease.Deadlock,
			Detail: "with this priority " + waitqueue.DescribeDeadlock(cycle),
		}
	}
	s.putWaiter(moved)
	change := fmt.Sprintf("request %s of %s from priority %d to %d", w.ID, w.Holder, w.Priority, r.Priority)
	for _, a := range w.ScopeRequests {
		s.audit = append(s.audit, lease.Audit{
			At:     f.Stamp(),
			Actor:  r.Actor,
			Action: auditaction.PriorityChanged,
			Scope:  a.Scope.String(),
			Node:   w.Node,
			Epoch:  s.scopeRecord(a.Scope).Epoch,
			Reason: change + ": " + r.Reason,
		})
	}
	return lease.Answer{Code: lease.Done, Detail: "moved " + change}
}

func describeNotWaiting(id string, w waitqueue.Waiter) string {
	switch w.State {
	case waitqueue.Granted:
		return "request " + id + " was granted already"
	case waitqueue.Left:
		return "request " + id + " has left the queue: " + string(w.Reason)
	default:
		return "request " + id + " is in no queue"
	}
}

// findDeadlockCycle returns the cycle in which w would deadlock at its queue position, or nil
// (FC-107).
func (s *txState) findDeadlockCycle(w waitqueue.Waiter) []string {
	others := slices.DeleteFunc(s.deadlockCandidates(), func(other waitqueue.Waiter) bool { return other.ID == w.ID })
	return s.findDeadlock(append(others, w), w.Party())
}
