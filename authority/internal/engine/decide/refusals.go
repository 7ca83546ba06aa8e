package decide

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Refused is a request that ended without a grant, with what its transaction knew at that moment.
// Nothing is written for it in the transaction.
type Refused struct {
	refusal.Record // Picture is set only if a newer request has replaced it
	Waiter         waitqueue.Waiter
	Held           map[scope.Scope][]lease.Lease // the leases of the requested scopes that the transaction has locked
	Ahead          []waitqueue.Waiter            // the first requests of those scopes

	// Of a deadlock: the requests and leases that can be part of it.
	Ring          []waitqueue.Waiter
	LineageLeases []lease.Lease
}

// recordImmediateRefusal records the refusal of a request that has not joined a queue. A refusal of its session
// does not count, because its sidecar retries.
func (s *txState) recordImmediateRefusal(f lease.Facts, w *waitqueue.Waiter, a lease.Answer) {
	if w == nil || len(w.ScopeRequests) == 0 {
		return
	}
	isRefusal := a.Code == lease.Busy || a.Code == lease.Rejected
	if !isRefusal || lease.Reasons()[a.Reason].IsOfSession {
		return
	}
	if _, queued := s.loaded.Waiters[w.ID]; !queued {
		s.recordRefusal(f, w.Enqueue(f.Stamp(), s.decider.Aging), cmp.Or(a.Reason, refusal.Busy), a.Detail)
	}
}

// recordDequeueRefusal records that the authority has taken a request out of its queues.
func (s *txState) recordDequeueRefusal(f lease.Facts, w waitqueue.Waiter, why lease.Reason, detail string) {
	if why == lease.WaitOver {
		detail = describeWaitTimeout(w)
	}
	if why != lease.ReplacedByNewer { // recordReplacement knows by which request
		s.recordRefusal(f, w, why, detail)
	}
}

// recordCancellation records why a sidecar has taken a request out of its queues.
func (s *txState) recordCancellation(f lease.Facts, w waitqueue.Waiter) {
	switch {
	case w.IsCancelATimeout(f.Now):
		s.recordRefusal(f, w, lease.WaitOver, describeWaitTimeout(w))
	case lease.Reasons()[w.ParkedFor].NeedsOperator:
		s.recordRefusal(f, w, w.ParkedFor, strings.TrimPrefix(w.Parked, string(w.ParkedFor)+": "))
	default:
		s.recordRefusal(f, w, lease.Cancelled, "its job stopped waiting")
	}
}

// describeWaitTimeout says that the wait of w has timed out, and why w was parked if it was.
func describeWaitTimeout(w waitqueue.Waiter) string {
	wait := w.WaitUntil.Sub(w.EnqueuedAt).Round(100 * time.Millisecond)
	if wait > 5*time.Second { // the sidecar has used up a part of a second before it sent the request
		wait = wait.Round(time.Second)
	}
	cause := w.Parked
	if w.ParkedFor == lease.ScopeReopening { // that text has a forecast and a next step, which are soon out of date
		cause = w.ParkedBy.String() + " was still blocked"
	}
	return strings.TrimSuffix("not granted within "+wait.String()+"; "+cause, "; ")
}

// recordReplacement records that a newer request has taken the place of w.
func (s *txState) recordReplacement(f lease.Facts, w, by waitqueue.Waiter) {
	shared := slices.IndexFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return slices.Contains(by.Scopes(), a.Scope) })
	r := refusal.Record{
		Job:    refusal.Requester(w),
		Scopes: w.Scopes(),
		Scope:  w.ScopeRequests[shared].Scope,
		At:     f.Stamp(),
		Reason: lease.ReplacedByNewer,
	}
	r.Picture.Blockers = []refusal.Blocker{{Scope: r.Scope, Relation: refusal.Replaces, Job: refusal.Requester(by)}}
	s.refused = append(s.refused, Refused{Record: r, Waiter: w, Held: s.leasesByRequestedScope(w)})
}

func (s *txState) recordRefusal(f lease.Facts, w waitqueue.Waiter, why lease.Reason, detail string) {
	r := Refused{
		Waiter: w,
		Held:   s.leasesByRequestedScope(w),
		Job:    refusal.Requester(w),
		Scopes: w.Scopes(),
		Scope:  s.findBlockingScope(f, w),
		At:     f.Stamp(),
		Reason: why,
		Detail: detail,
	}
	r.Queued = s.scopeRecord(r.Scope).Queued
	if r.Queued > 0 && s.isQueued(w.ID) {
		r.Queued--
	}
	for _, a := range w.ScopeRequests {
		before := refusal.Before(s.waitersFor([]scope.Scope{a.Scope}), a.Scope, w)
		for _, other := range before[:min(len(before), store.Heads)] {
			if !slices.ContainsFunc(r.Ahead, func(known waitqueue.Waiter) bool { return known.ID == other.ID }) {
				r.Ahead = append(r.Ahead, other)
			}
		}
	}
	if why == lease.Deadlock {
		r.Ring = s.deadlockCandidates()
		r.LineageLeases = s.lineageLeases()
	}
	s.refused = append(s.refused, r)
}

// isQueued reports whether a request counts in its queues.
func (s *txState) isQueued(id string) bool {
	w, ok := s.lookupWaiter(id)
	return ok && w.State == waitqueue.Waiting && !s.queues.newRequests[id]
}

func (s *txState) leasesByRequestedScope(w waitqueue.Waiter) map[scope.Scope][]lease.Lease {
	held := map[scope.Scope][]lease.Lease{}
	for _, a := range w.ScopeRequests {
		if _, locked := s.loaded.Scopes[s.scopeID(a.Scope)]; locked {
			held[a.Scope] = s.leasesOf(s.scopeID(a.Scope))
		}
	}
	return held
}

// findBlockingScope returns the scope that keeps w from running: one that refuses it, else one that is
// held, else one that others wait for. It changes nothing.
func (s *txState) findBlockingScope(f lease.Facts, w waitqueue.Waiter) scope.Scope {
	if len(w.ScopeRequests) == 1 {
		return w.ScopeRequests[0].Scope
	}
	weight := func(a waitqueue.ScopeRequest) int {
		c := s.buildCase(Action{Scope: a.Scope, Session: w.Session})
		answer, ok := f.Admit(s.policyOf(a.Scope), c, w.Request(a))
		switch {
		case !ok && (answer.Code != lease.Busy || answer.Closed()):
			return math.MaxInt
		case !ok:
			return math.MaxInt - 1
		}
		return c.Scope.Queued
	}
	return slices.MaxFunc(w.ScopeRequests, func(a, b waitqueue.ScopeRequest) int { return cmp.Compare(weight(a), weight(b)) }).Scope
}
