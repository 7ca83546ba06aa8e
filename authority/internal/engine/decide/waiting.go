package decide

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// expireOrPark ends the wait of w when its time or its session has ended or a scope has
// moved to another site, and parks w when a scope is closed to it. For a waiter whose
// scopes are not all locked, or that is postponed, it only requests a follow-up.
func (s *txState) expireOrPark(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	why, detail := s.waitEndReason(f, w)
	moved := s.checkOwnedHere(f, w)
	switch {
	case !s.mayDecide(w):
		mustLeave := why != lease.NoReason || moved != nil
		if mustLeave || (w.Parked != "" && !s.isStillParked(f, w)) {
			s.requestFollowUpTx(w.Scopes())
		}
	case why != lease.NoReason:
		s.dequeueWaiter(f, w, why, detail)
	case moved != nil:
		s.refuseWaiter(f, w, *moved)
	case !w.AsksForDevices(): // A request for devices is parked by keepWaitingForDevices.
		s.parkOrUnpark(f, w)
	}
	w, _ = s.lookupWaiter(w.ID)
	return w
}

// maxCheckedScopes limits the scopes of the sets that a transaction checks, parks or unparks. It is above
// maxGrantsPerTx, so that the next sets of a burst are unparked already, and no new request passes them.
const maxCheckedScopes = 2 * maxGrantsPerTx

// postponeSets leaves the sets beyond maxCheckedScopes, in queue order, to later transactions.
func (s *txState) postponeSets(waiters []waitqueue.Waiter) {
	clear(s.queues.postponed)
	checked := 0
	var sets []waitqueue.Waiter
	for _, w := range waiters {
		if w.IsSet() && s.areAllScopesLocked(w) {
			sets = append(sets, w)
		}
	}
	for _, w := range waitqueue.SortedByQueueOrder(sets) {
		if checked < maxCheckedScopes {
			checked += len(w.ScopeRequests)
			continue
		}
		s.queues.postponed[w.ID] = true
		hasChanged := slices.ContainsFunc(w.Scopes(), func(sc scope.Scope) bool { return s.queues.changedScopes[s.scopeID(sc)] })
		if hasChanged && w.Parked == "" { // it may have to be parked, wherever it is in its queues
			s.requestFollowUpTx(w.Scopes())
		}
	}
}

// mayDecide reports whether this transaction checks all scopes of w.
func (s *txState) mayDecide(w waitqueue.Waiter) bool {
	return s.areAllScopesLocked(w) && !s.queues.postponed[w.ID]
}

// checkOwnedHere returns the refusal of w if another site owns one of its scopes. During a handover it
// keeps the queue due, because the queue of a closed scope might not be served otherwise.
func (s *txState) checkOwnedHere(f lease.Facts, w waitqueue.Waiter) *lease.Answer {
	if f.Domains == nil {
		return nil
	}
	if w.AsksForDevices() {
		return s.devices.checkDevicesHere(f, w)
	}
	for _, a := range w.ScopeRequests {
		if refused := f.CheckOwnedHere(a.Scope); refused != nil {
			return refused
		}
		if barred := f.BarredForLong(a.Scope.String()); barred != nil && barred.Reason == lease.Handover {
			s.scheduleQueueCheck(a.Scope, f.Now.Add(barred.RetryAfter))
		}
	}
	return nil
}

// parkOrUnpark checks whether every scope of w would be granted. It parks w when neither time
// nor a release can help, or when a keep parks it, and unparks it afterwards. A parked waiter
// lets others pass. Any other one keeps its place in all of its queues. The refusal is nil if every scope admits w.
func (s *txState) parkOrUnpark(f lease.Facts, w waitqueue.Waiter) (waitqueue.Waiter, *lease.Answer) {
	refusal, closed := s.checkAllScopes(f, w)
	parked := w.Park(s.findInheritedScope(w))
	isClosed := refusal != nil && refusal.Closed()
	if parked.Parked == "" && isClosed {
		*refusal, closed = s.preferScopeForOperator(f, w, *refusal, closed)
		why := s.parkReason(f, w, closed, *refusal)
		parked = w.ParkClosed(closed, why, refusal.Detail)
		switch why {
		case lease.ScopeCleaning: // With a holder, the job would be told only that the scope is held.
			refusal.Holder = nil
			refusal.Detail = s.describeResetWait(closed)
		case lease.ScopeReopening:
			parked = w.ParkClosed(closed, why, s.describeReopening(f, closed))
			refusal.Holder = nil
			refusal.Detail = s.appendReopenTime(f, closed, refusal.Detail)
		}
		s.queues.answers[w.ID] = []lease.Answer{prefixScope(w, closed, *refusal)}
	}
	isBusy := refusal != nil && refusal.Code == lease.Busy
	if parked.Parked == "" && isBusy {
		parked = s.parkIfKept(parked)
	}
	return s.storeParking(w, parked), refusal
}

// storeParking replaces w with next and notifies its sidecar, if the two are not parked alike. It
// returns the one in force.
func (s *txState) storeParking(w, next waitqueue.Waiter) waitqueue.Waiter {
	if w.Parked == next.Parked && w.ParkedBy == next.ParkedBy {
		return w
	}
	s.putWaiter(next)
	if !s.queues.newRequests[w.ID] {
		s.bumpSetVersion(next)
	}
	return next
}

// checkPartlyLocked is tryGrant for a waiter that this transaction may not decide. It requests
// a transaction that locks its scopes, but only when that could change something: otherwise two
// waiters for sets would request transactions for each other for ever.
func (s *txState) checkPartlyLocked(f lease.Facts, w waitqueue.Waiter) waitqueue.Turn {
	if w.Parked != "" && s.isStillParked(f, w) {
		return waitqueue.Passes
	}
	s.keepQueueDueTimes(f, w)
	if s.hasQueueChanged(f, w) && !s.isAnyLockedScopeBusy(f, w) {
		return s.leaveToFollowUp(w)
	}
	return waitqueue.Stays
}

// leaveToFollowUp requests a transaction that decides about w. Nobody passes w meanwhile.
func (s *txState) leaveToFollowUp(w waitqueue.Waiter) waitqueue.Turn {
	s.requestFollowUpTx(w.Scopes())
	s.queues.undecided[w.ID] = true
	return waitqueue.Undecided
}

// keepQueueDueTimes keeps the times at which the queues of w are due. Without all locks, this
// transaction cannot tell whether they are still needed.
func (s *txState) keepQueueDueTimes(f lease.Facts, w waitqueue.Waiter) {
	for _, a := range w.ScopeRequests {
		if at := s.loaded.Scopes[s.scopeID(a.Scope)].DueAt; at.After(f.Now) {
			s.scheduleQueueCheck(a.Scope, at)
		}
	}
}

// isStillParked reports whether the locked scopes give no reason to unpark w.
func (s *txState) isStillParked(f lease.Facts, w waitqueue.Waiter) bool {
	at := slices.IndexFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return a.Scope == w.ParkedBy })
	if _, locked := s.loaded.Scopes[s.scopeID(w.ParkedBy)]; !locked || at < 0 {
		return true
	}
	if by, _ := s.findInheritedScope(w); by == w.ParkedBy {
		return true
	}
	settled := s.settleForWaiter(f, w, w.ScopeRequests[at])
	if w.ParkedFor == lease.ScopeKept {
		return slices.ContainsFunc(settled.Leases, w.IsParkedByKeep)
	}
	answer, ok := f.Admit(s.policyOf(w.ParkedBy), settled, w.Request(w.ScopeRequests[at]))
	return !ok && answer.Closed()
}

// isAnyLockedScopeBusy reports whether w has to wait for what was locked, whatever becomes
// of the rest.
func (s *txState) isAnyLockedScopeBusy(f lease.Facts, w waitqueue.Waiter) bool {
	for _, a := range w.ScopeRequests {
		if _, ok := s.loaded.Scopes[s.scopeID(a.Scope)]; !ok {
			continue
		}
		if refusal := s.checkScopeAdmits(f, w, a); refusal != nil && refusal.Code == lease.Busy {
			return true
		}
	}
	return false
}

// waitEndReason returns why the wait of w has ended without a grant: its session has ended, or it
// has timed out. Nothing times out during an expiry pause (FC-01), unless its node cannot come back.
func (s *txState) waitEndReason(f lease.Facts, w waitqueue.Waiter) (lease.Reason, string) {
	v, ok := s.lookupSession(w.Session)
	switch {
	case v.End == lease.SessionRevoked:
		return lease.SessionEnded, "its node " + w.Node + " was revoked or removed"
	case !ok || v.End != lease.SessionOpen:
		return lease.SessionEnded, "its session has ended"
	case f.HasExpired(v):
		return lease.SessionExpired, "its session expired while it waited"
	case v.TTL > f.MaxTTL && !f.Alive(v):
		return lease.SessionExpired, fmt.Sprintf("its session expired, and cannot register again with a ttl above max_ttl %s", f.MaxTTL)
	case !s.queues.newRequests[w.ID] && f.Passed(v, w.WaitUntil):
		return lease.WaitOver, fmt.Sprintf("not granted within %s", w.WaitUntil.Sub(w.EnqueuedAt))
	}
	return lease.NoReason, ""
}

// findInheritedScope returns the scope that the operation of w holds and will hand over to it, with a
// text for users.
func (s *txState) findInheritedScope(w waitqueue.Waiter) (scope.Scope, string) {
	if !w.Heir {
		return scope.Scope{}, ""
	}
	for _, a := range w.ScopeRequests {
		for _, l := range s.leasesRelatedTo(w, a.Scope) {
			if l.Lineage != "" && l.Lineage == w.Lineage && !l.IsKeep() {
				return a.Scope, fmt.Sprintf("waits until %s of the same lineage releases %s or hands it over", l.Holder, a.Scope)
			}
		}
	}
	return scope.Scope{}, ""
}

// minUnqueuedWait separates a job that has waited outside the queue from a request that was only slow to arrive.
const minUnqueuedWait = time.Second

// measureWait returns how long the job of w has waited since it first asked. It is 0 for an immediate grant.
func (s *txState) measureWait(f lease.Facts, w waitqueue.Waiter) time.Duration {
	askedAt := cmp.Or(w.FirstAskedAt(), f.Now)
	waited := f.Now.Sub(askedAt).Round(time.Millisecond)
	if s.queues.newRequests[w.ID] && waited < minUnqueuedWait {
		return 0
	}
	return waited
}

// addWaitedMark adds the wait of its job to a grant.
func addWaitedMark(waited time.Duration, ch *lease.Change, granted *lease.Lease) {
	if waited <= 0 {
		return
	}
	markGrant(ch, granted, func(l lease.Lease) lease.Lease { return l.MarkWaited(waited) })
}

// preferPause returns the pause that keeps w from a grant, in place of a response that only says
// that others go first or that no device is free. Nobody is served during a pause, and a caller
// that skips a busy scope must not skip an outage.
func (s *txState) preferPause(f lease.Facts, w waitqueue.Waiter, a lease.Answer) lease.Answer {
	if a.Reason != lease.NoReason || a.Holder != nil {
		return a
	}
	for _, ask := range s.asksThatCouldServe(w) {
		answer, ok := f.Admit(s.policyOf(ask.Scope), s.settleForWaiter(f, w, ask), w.Request(ask))
		if !ok && isBusyByPause(answer) {
			return answer
		}
	}
	return a
}

// asksThatCouldServe returns the asks of w, or one for each locked device that it could use.
func (s *txState) asksThatCouldServe(w waitqueue.Waiter) []waitqueue.ScopeRequest {
	if !w.AsksForDevices() {
		return w.ScopeRequests
	}
	var asks []waitqueue.ScopeRequest
	for _, d := range s.devices.byQueue[w.ScopeRequests[0].Scope] {
		if d.FitsAnySelector(w) && s.devices.known.MayUse(w, d) {
			asks = append(asks, waitqueue.ScopeRequest{Scope: d.Scope, Units: 1})
		}
	}
	return asks
}
