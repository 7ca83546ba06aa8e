package decide

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// This file keeps the cost of a grant from growing with the holders of its scope.

// grantBatches exist only while serveQueues runs. No session expires or ends in that time, so a scope stays settled.
type grantBatches struct {
	// open is nil outside serveQueues.
	open map[scope.ID]*lease.GrantBatch
	// sets has the ids of the requests for several scopes in the queues that are served.
	sets []string
	// wantsWholeQueue has the scopes whose follow-up transaction should load all waiters.
	wantsWholeQueue map[scope.Scope]bool
	// err is a violation of I1 that the end of a batch has found.
	err error
}

func (s *txState) allowGrantBatches(waiting []waitqueue.Waiter) {
	s.batches.open = map[scope.ID]*lease.GrantBatch{}
	s.batches.sets = nil
	for i := range waiting {
		if waiting[i].IsSet() {
			s.batches.sets = append(s.batches.sets, waiting[i].ID)
		}
	}
}

func (s *txState) finishGrantBatches() {
	for _, b := range s.batches.open {
		sc := b.Scope()
		if isWholeQueueCheaper(b, s.scopeRecord(sc).Queued) {
			s.batches.wantsWholeQueue[sc] = true
		}
		s.finishGrantBatch(sc)
	}
	s.batches.open = nil
}

func (s *txState) finishGrantBatch(sc scope.Scope) {
	if len(s.batches.open) == 0 {
		return
	}
	id := s.scopeID(sc)
	b := s.batches.open[id]
	if b == nil {
		return
	}
	delete(s.batches.open, id)
	leases, err := b.Finish(s.scopeRecord(sc))
	s.active[id] = leases
	s.batches.err = cmp.Or(s.batches.err, err)
}

// wholeQueueMargin allows for waiters that cannot use the free slots, such as a deployment among shared requests.
const wholeQueueMargin = 4

// isWholeQueueCheaper compares loading all waiters once with loading all holders again for each store.Heads grants.
func isWholeQueueCheaper(b *lease.GrantBatch, queued int) bool {
	held, free := b.CountSlots()
	transactions := min(free, queued) / store.Heads
	return transactions > 1 && transactions*held >= wholeQueueMargin*queued
}

// FollowUp returns the action for one of the sets in Again.
func (o Outcome) FollowUp(scopes []scope.Scope) Action {
	a := Serve(scopes)
	a.wholeQueue = len(scopes) == 1 && o.wantsWholeQueue[scopes[0]]
	return a
}

// settleForWaiter is settleScope for a decision on w. The case may be a short one.
func (s *txState) settleForWaiter(f lease.Facts, w waitqueue.Waiter, a waitqueue.ScopeRequest) lease.Case {
	if c, ok := s.buildShortCase(w, a); ok {
		return c
	}
	c := s.settleScope(f, a.Scope, w.Session)
	if s.mayUseGrantBatch(w, a) {
		if b := f.BeginGrantBatch(s.policyOf(a.Scope), c); b != nil {
			s.batches.open[s.scopeID(a.Scope)] = b
		}
	}
	return c
}

func (s *txState) mayUseGrantBatch(w waitqueue.Waiter, a waitqueue.ScopeRequest) bool {
	isOneScope := len(w.ScopeRequests) == 1 && a.Scope.Kind() != scope.Device
	return s.batches.open != nil && isOneScope && w.Request(a).FitsGrantBatch()
}

// buildShortCase returns false if the scope has no batch that can decide w.
func (s *txState) buildShortCase(w waitqueue.Waiter, a waitqueue.ScopeRequest) (lease.Case, bool) {
	b := s.batches.open[s.scopeID(a.Scope)]
	if b == nil || !s.mayUseGrantBatch(w, a) {
		return lease.Case{}, false
	}
	c := b.ShortCase(s.scopeRecord(a.Scope))
	for _, id := range []string{w.Session, c.Leases[0].Session} {
		if v, ok := s.lookupSession(id); ok {
			c.Sessions[id] = v
		}
	}
	return c, true
}

// storeLeases keeps the leases and remnants of a scope as ch leaves them. after is the case with ch.
func (s *txState) storeLeases(sc scope.Scope, ch lease.Change, after lease.Case) {
	if after.IsShort() { // ch is one grant
		if mayGoOn := s.batches.open[s.scopeID(sc)].Add(ch.Leases[0], after); !mayGoOn {
			s.finishGrantBatch(sc)
		}
		return
	}
	s.finishGrantBatch(sc)
	if len(ch.Leases) > 0 || len(ch.Evidence) > 0 {
		s.active[s.scopeID(sc)] = after.Leases
		s.remnants[s.scopeID(sc)] = leaseRemnants{unsettled: after.Unsettled, evidence: after.Evidence}
	}
}

// maySetWaitBefore is false if no request for several scopes waits before w. It does not read the whole queue.
func (s *txState) maySetWaitBefore(w waitqueue.Waiter) bool {
	if s.batches.open == nil {
		return true
	}
	return slices.ContainsFunc(s.batches.sets, func(id string) bool {
		set, _ := s.lookupWaiter(id)
		return set.State == waitqueue.Waiting && isEarlierKey(set.Key(), w.Key())
	})
}
