package decide

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// This file keeps the cost of a grant, a claim or a release from growing with the holders of its scope.

// indexHolders begins an index for the scope of c, which must be a whole case, if that scope can have one.
func (s *txState) indexHolders(f lease.Facts, c lease.Case) {
	sc := c.Scope.Scope
	if sc.Kind() == scope.Device || s.decider.readsAllHolders {
		return
	}
	if x := f.IndexHolders(s.policyOf(sc), c); x != nil {
		s.indexes[sc] = x
	}
}

func (s *txState) finishIndex(sc scope.Scope) {
	x := s.indexes[sc]
	if x == nil {
		return
	}
	delete(s.indexes, sc)
	leases, err := x.Finish(s.scopeRecord(sc))
	s.active[s.scopeID(sc)] = leases
	s.indexErr = cmp.Or(s.indexErr, err)
}

func (s *txState) finishAllIndexes() {
	for _, sc := range slices.SortedFunc(maps.Keys(s.indexes), scope.Scope.Compare) {
		s.finishIndex(sc)
	}
}

// settleForWaiter is settleScope for a decision on w. The case may be a short one.
func (s *txState) settleForWaiter(f lease.Facts, w waitqueue.Waiter, a waitqueue.ScopeRequest) lease.Case {
	if c, isShort := s.buildShortCase(w, a); isShort {
		return c
	}
	c := s.settleScope(f, a.Scope, w.Session)
	if w.Request(a).FitsShortCase() {
		s.indexHolders(f, c)
	}
	return c
}

// buildShortCase returns false if the scope has no index that can decide w.
func (s *txState) buildShortCase(w waitqueue.Waiter, a waitqueue.ScopeRequest) (lease.Case, bool) {
	x := s.indexes[a.Scope]
	if x == nil || !w.Request(a).FitsShortCase() {
		return lease.Case{}, false
	}
	c := s.buildCaseWithoutLeases(Action{Scope: a.Scope, Session: w.Session})
	return s.addHolderSessions(x.ShortenForRequest(c, w.Request(a))), true
}

// buildCaseForRule is buildCase, but the case may be a short one if the rule is about one lease.
func (s *txState) buildCaseForRule(f lease.Facts, a Action) lease.Case {
	if a.onlyLease == "" {
		return s.buildCase(a)
	}
	if s.indexes[a.Scope] == nil {
		whole := s.buildCase(a)
		s.indexHolders(f, whole)
		if s.indexes[a.Scope] == nil {
			return whole
		}
	}
	c := s.indexes[a.Scope].ShortenForLease(s.buildCaseWithoutLeases(a), a.onlyLease)
	return s.addHolderSessions(c)
}

// leasesRelatedTo includes the keeps and delegations of a scope, and the leases of the operations that w is a part of.
func (s *txState) leasesRelatedTo(w waitqueue.Waiter, sc scope.Scope) []lease.Lease {
	if x := s.indexes[sc]; x != nil {
		return x.ListRelated(w.Lineage)
	}
	return s.leasesOf(s.scopeID(sc))
}

func (s *txState) countLeases(sc scope.Scope) int {
	if x := s.indexes[sc]; x != nil {
		return x.CountLeases()
	}
	return len(s.leasesOf(s.scopeID(sc)))
}

// storeLeases keeps the leases and remnants of a scope as ch leaves them. after is the case with ch.
func (s *txState) storeLeases(sc scope.Scope, ch lease.Change, after lease.Case) {
	changesLeases := len(ch.Leases) > 0 || len(ch.Evidence) > 0
	if changesLeases {
		s.remnants[s.scopeID(sc)] = leaseRemnants{unsettled: after.Unsettled, evidence: after.Evidence}
	}
	x := s.indexes[sc]
	switch {
	case !after.IsShort():
		s.finishIndex(sc)
		if changesLeases {
			s.active[s.scopeID(sc)] = after.Leases
		}
	case x == nil:
		s.indexErr = errors.New("a change was decided on an index that has ended")
	case !x.Apply(ch, after):
		s.finishIndex(sc)
	}
}

// wholeQueueMargin allows for waiters that cannot use the free slots, such as a deployment among shared requests.
const wholeQueueMargin = 4

// isWholeQueueCheaper compares loading all waiters once with loading all holders again for each store.Heads grants.
func isWholeQueueCheaper(x *lease.HolderIndex, queued int) bool {
	held, free := x.CountSlots()
	transactions := min(free, queued) / store.Heads
	return transactions > 1 && transactions*held >= wholeQueueMargin*queued
}

// requestWholeQueues adds a follow-up for the queues in which many more grants may follow, and returns its scopes.
// They include the other scopes of the loaded waiters. If the whole queue names further ones, a second follow-up
// locks those too.
func (s *txState) requestWholeQueues() []scope.Scope {
	waiters := map[string]bool{}
	for sc, x := range s.indexes {
		id := s.scopeID(sc)
		loaded := slices.Concat(s.loaded.Queues[id].Next, s.loaded.Queues[id].Parked)
		isUnderWay := s.queues.dueNow[id] && (s.hasGranted(sc) || len(loaded) > 2*store.Heads)
		if !isUnderWay || !isWholeQueueCheaper(x, s.scopeRecord(sc).Queued) {
			continue
		}
		for _, waiter := range loaded {
			waiters[waiter] = true
		}
	}
	wanted := map[scope.Scope]bool{}
	for waiter := range waiters {
		for _, a := range s.loaded.Waiters[waiter].ScopeRequests {
			wanted[a.Scope] = true
		}
	}
	scopes := slices.SortedFunc(maps.Keys(wanted), scope.Scope.Compare)
	if len(scopes) > 0 {
		s.addFollowUp(scopes)
	}
	return scopes
}

// FollowUp returns the action for one of the sets in Again.
func (o Outcome) FollowUp(scopes []scope.Scope) Action {
	a := Serve(scopes)
	a.wholeQueue = slices.Equal(scopes, o.wholeQueues)
	return a
}
