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

// expiredSessionRecheck is the delay before a waiter with an expired session is checked again. A
// heartbeat may renew that session, and heartbeats serve no queue.
const expiredSessionRecheck = time.Second

// maxGrantsPerTx is the number of leases after which a transaction leaves further waiters to a follow-up. Heartbeats
// wait for its end, and Postgres aborts it if the decision takes a second.
const maxGrantsPerTx = 500

// tryGrant grants everything that w asks for, or nothing (I8). It returns whether w has
// left the queue, waits in it, or lets others pass.
//
// It decides only about scopes whose rows the transaction has locked. So two replicas never decide about one scope
// at the same time, and each sees the leases that the other has granted.
func (s *txState) tryGrant(f lease.Facts, w waitqueue.Waiter) waitqueue.Turn {
	if !s.mayDecide(w) {
		return s.checkPartlyLocked(f, w)
	}
	if v, _ := s.lookupSession(w.Session); !f.Alive(v) {
		// During an expiry pause the waiter keeps its place, but it gets nothing before the next heartbeat.
		for _, a := range w.ScopeRequests {
			s.scheduleQueueCheck(a.Scope, f.Now.Add(expiredSessionRecheck))
		}
		return waitqueue.Stays
	}
	w, refusal := s.parkOrUnpark(f, w)
	switch {
	case w.Parked != "":
		return waitqueue.Passes
	case refusal == nil && s.isTxFullFor(w):
		return s.leaveToFollowUp(w)
	case refusal == nil && s.areEarlierWaitersLoaded(w) && !s.devices.namesDeferredDevice(w):
		s.grantAllScopes(f, w)
		s.recordPassedSet(w)
		return waitqueue.Done
	case refusal == nil: // Others go first.
		return waitqueue.Stays
	case refusal.Code == lease.Rejected:
		s.refuseWaiter(f, w, *refusal)
		return waitqueue.Done
	}
	s.queues.answers[w.ID] = []lease.Answer{*refusal}
	return waitqueue.Stays
}

// isTxFullFor reports whether w has to wait for a follow-up. Each scope gets its first grant, so that a burst does
// not hold up the waiters of other scopes.
func (s *txState) isTxFullFor(w waitqueue.Waiter) bool {
	if s.queues.grants < maxGrantsPerTx || s.queues.newRequests[w.ID] {
		return false
	}
	return slices.ContainsFunc(w.Scopes(), s.hasGranted)
}

// hasGranted reports whether this transaction has granted a locked scope.
func (s *txState) hasGranted(sc scope.Scope) bool {
	return s.scopeRecord(sc).Epoch > s.loaded.Scopes[s.scopeID(sc)].Epoch
}

// areAllScopesLocked reports whether everything that w asks for was locked by this
// transaction: only then may anything of it change.
func (s *txState) areAllScopesLocked(w waitqueue.Waiter) bool {
	for _, a := range w.ScopeRequests {
		if _, ok := s.loaded.Scopes[s.scopeID(a.Scope)]; !ok {
			return false
		}
	}
	return true
}

// checkAllScopes returns a refusal of w, or nil. A scope that rejects w outweighs a busy one, and is returned too.
func (s *txState) checkAllScopes(f lease.Facts, w waitqueue.Waiter) (*lease.Answer, scope.Scope) {
	var busy *lease.Answer
	for _, a := range w.ScopeRequests {
		refusal := s.checkScopeAdmits(f, w, a)
		if refusal != nil && refusal.Code != lease.Busy {
			return refusal, a.Scope
		}
		busy = cmp.Or(busy, refusal)
	}
	return busy, scope.Scope{}
}

// checkScopeAdmits checks whether one scope of w would be granted. It schedules another check when
// the scope is busy for a reason that no release removes.
func (s *txState) checkScopeAdmits(f lease.Facts, w waitqueue.Waiter, a waitqueue.ScopeRequest) *lease.Answer {
	answer, isAdmitted := s.admitUnderTerms(f, s.settleForWaiter(f, w, a), w, a)
	if isAdmitted {
		return nil
	}
	if isBusyByPause(answer) {
		s.scheduleQueueCheck(a.Scope, f.Now.Add(answer.RetryAfter))
	}
	return new(answer)
}

// isBusyByPause reports whether a request has to wait for some time, and not for the release of a holder.
func isBusyByPause(a lease.Answer) bool { return a.Code == lease.Busy && a.Reason != lease.NoReason }

// settleScope ends the expired leases and reservations of a scope, and returns its case.
func (s *txState) settleScope(f lease.Facts, sc scope.Scope, session string) lease.Case {
	a := Action{Scope: sc, Session: session}
	c := s.buildCase(a)
	ch := f.Settle(s.policyOf(sc), c)
	if len(ch.Leases) > 0 || len(ch.Reservations) > 0 {
		s.applyChange(Action{Scope: sc}, ch, c.Apply(ch))
		s.requireResetAfterTouch(f, Action{Scope: sc}, ch, nil)
		c = s.buildCase(a)
	}
	if s.closeIfResetWasMissed(f, c) {
		c = s.buildCase(a)
	}
	return c
}

// grantAllScopes grants everything that w asks for. Nothing is applied unless every grant is valid.
func (s *txState) grantAllScopes(f lease.Facts, w waitqueue.Waiter) {
	holder, _ := s.lookupSession(w.Session)
	asks := w.LeaseRequests()
	steps := make([]validatedChange, len(asks))
	answers := make([]lease.Answer, len(asks))
	for i, a := range asks {
		var refused *lease.Answer
		steps[i], refused = s.planGrant(f, holder, w, a)
		if refused != nil {
			s.refuseWaiter(f, w, *refused)
			return
		}
		holder = steps[i].change.Sessions[0]
		answers[i] = steps[i].answer
	}
	requester := ""
	if s.queues.newRequests[w.ID] {
		requester = w.Session // The response notifies it.
	}
	for _, st := range steps {
		s.applyValidated(st, requester)
		s.closeIfUnitsAreLeft(f, st)
	}
	s.queues.grants += len(steps)
	s.queues.answers[w.ID] = answers
	s.putWaiter(w.Serve(f.Stamp()))
}

// planGrant computes the grant of one scope without applying it, or returns the refusal.
func (s *txState) planGrant(f lease.Facts, holder lease.Session, w waitqueue.Waiter, ask waitqueue.ScopeRequest) (validatedChange, *lease.Answer) {
	sc := ask.Scope
	c, isShort := s.buildShortCase(w, ask)
	if !isShort {
		c = s.buildCase(Action{Scope: sc})
	}
	c.Sessions[holder.ID] = holder
	ch, a := f.Grant(s.policyOf(sc), c, holder, w.Request(ask))
	if a.Code != lease.Acquired {
		return validatedChange{}, &a
	}
	if s.isLeaseIDTaken(a.Lease.ID) {
		return validatedChange{}, &lease.Answer{
			Code:   lease.Rejected,
			Reason: lease.InvalidRequest,
			Detail: fmt.Sprintf("lease_id %s belongs to another lease; use a new ULID", a.Lease.ID),
		}
	}
	a.Receipt = s.decider.sealReceipt(*a.Lease)
	s.devices.addListing(f, &ch, a.Lease)
	s.addUnlistedMarks(f, &ch, a.Lease)
	addParallelMark(s.policyOf(sc), &ch, a.Lease)
	addWaitedMark(s.measureWait(f, w), &ch, a.Lease)
	addCancelsBeforeMark(w, &ch, a.Lease)
	markGrant(&ch, a.Lease, func(l lease.Lease) lease.Lease { return l.MarkOperation(w.Operation) })
	return s.validateChange(sc, c, ch, a)
}

// refuseWaiter removes w from its queues with the refusal of a scope.
func (s *txState) refuseWaiter(f lease.Facts, w waitqueue.Waiter, a lease.Answer) {
	s.queues.answers[w.ID] = []lease.Answer{a}
	w.Site = a.Site
	s.dequeueWaiter(f, w, a.Reason, a.Detail)
}

// dequeueWaiter removes w from its queues. Its sidecar learns of it from the set version.
func (s *txState) dequeueWaiter(f lease.Facts, w waitqueue.Waiter, why lease.Reason, detail string) {
	if !s.queues.newRequests[w.ID] {
		s.bumpSetVersion(w)
		s.recordDequeueRefusal(f, w, why, detail)
	}
	s.putWaiter(w.Leave(f.Stamp(), why, detail))
}

// bumpSetVersion makes the sidecar of w fetch its lease set.
func (s *txState) bumpSetVersion(w waitqueue.Waiter) {
	if v, ok := s.lookupSession(w.Session); ok && v.End == lease.SessionOpen {
		v.SetVersion++
		s.sessions.put(v.ID, v)
		s.changedSessions[v.ID] = true
	}
}
