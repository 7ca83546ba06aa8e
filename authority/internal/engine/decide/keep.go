package decide

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// WithKeep makes the action of Release or Cleaned keep its scope for the next job of the pipeline.
// It loads the whole queue, because that job may wait anywhere in it. It loads every reservation,
// because a keep can reach further than a lease.
func WithKeep(release Action, r lease.KeepRequest) Action {
	release.onlyLease = ""
	both := release
	both.rule = func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
		ch, a := release.rule(f, p, c)
		return lease.Keep(f, p, c, ch, a, r)
	}
	out := release
	out.makesKeep = true
	out.wholeQueue = true
	out.allReservations = true
	out.rule = nil
	out.queueRule = func(s *txState, f lease.Facts) lease.Answer {
		if s.isLeaseIDTaken(r.LeaseID) {
			return lease.Answer{
				Code:   lease.Rejected,
				Reason: lease.InvalidRequest,
				Detail: fmt.Sprintf("command_id %s is the id of a lease; use a new ULID", r.LeaseID),
			}
		}
		a := s.runNestedRule(f, both)
		s.moveNextJobsAhead(release.Scope)
		s.lockSetsToPark(release.Scope)
		return a
	}
	return out
}

// VerbGiveBack ends a keep for its pipeline.
const VerbGiveBack Verb = "give-back"

// GiveBack ends the keeps of a lineage on a scope, and those that its jobs have yet to make. It loads
// the whole queue, because such a job may wait anywhere in it.
func GiveBack(sc scope.Scope, r lease.GiveBackRequest) Action {
	ofLeases := Action{
		Verb:    VerbGiveBack,
		Scope:   sc,
		Session: r.Session,
		rule:    bind(lease.GiveBack, r),
	}
	return Action{
		Verb:       VerbGiveBack,
		Scope:      sc,
		Session:    r.Session,
		wholeQueue: true,
		queueRule: func(s *txState, f lease.Facts) lease.Answer {
			a := s.runNestedRule(f, ofLeases)
			if a.Code != lease.Rejected {
				v, _ := s.lookupSession(r.Session)
				s.markWaitersGivenBack(sc, r.Lineage, "node "+v.Node)
			}
			return a
		},
	}
}

// markWaitersGivenBack makes sure that the jobs of a lineage that wait for sc will not keep it.
func (s *txState) markWaitersGivenBack(sc scope.Scope, lineage, by string) {
	for _, w := range s.waitersFor([]scope.Scope{sc}) {
		switch {
		case !lease.PartOf(w.Lineage, lineage):
			continue
		case !s.areAllScopesLocked(w):
			s.missingLocks = append(s.missingLocks, w.Scopes()...)
		default:
			w.ScopeRequests = slices.Clone(w.ScopeRequests)
			w.ScopeRequests[slices.Index(w.Scopes(), sc)].GivenBackBy = by
			s.putWaiter(w)
		}
	}
}

// moveNextJobsAhead moves the requests for which sc is kept to the front of their queues. Behind a
// request that waits for the keep, they would wait until it has expired.
func (s *txState) moveNextJobsAhead(sc scope.Scope) {
	for _, w := range s.waitersFor([]scope.Scope{sc}) {
		switch {
		case w.Continues || !s.hasKeptScope(w):
			continue
		case !s.areAllScopesLocked(w):
			s.missingLocks = append(s.missingLocks, w.Scopes()...)
		default:
			s.putWaiter(w.Continue(s.decider.Aging))
		}
	}
}

// lockSetsToPark runs the transaction again with the scopes of the sets that a new keep of sc parks. Its end
// then parks them, and serves the queues that they have held up. Nothing else may happen in those for hours.
func (s *txState) lockSetsToPark(sc scope.Scope) {
	for _, w := range s.waitersFor([]scope.Scope{sc}) {
		_, isKept := s.findParkingKeep(w, sc)
		if isKept && w.Parked == "" && !s.areAllScopesLocked(w) {
			s.missingLocks = append(s.missingLocks, w.Scopes()...)
		}
	}
}

// findParkingKeep returns the keep of sc that parks w.
func (s *txState) findParkingKeep(w waitqueue.Waiter, sc scope.Scope) (lease.Lease, bool) {
	if !w.YieldsToKeeps() {
		return lease.Lease{}, false
	}
	held := s.leasesRelatedTo(w, sc)
	at := slices.IndexFunc(held, w.IsParkedByKeep)
	if at < 0 {
		return lease.Lease{}, false
	}
	return held[at], true
}

// parkIfKept returns w as parked, if a keep parks it. Its scopes must be locked and settled.
func (s *txState) parkIfKept(w waitqueue.Waiter) waitqueue.Waiter {
	for _, a := range w.ScopeRequests {
		if k, isKept := s.findParkingKeep(w, a.Scope); isKept {
			detail := fmt.Sprintf("%s is kept for %s until %s, and other jobs may go first meanwhile",
				a.Scope, k.Lineage, timetext.Format(k.MaxUntil.UTC()))
			return w.ParkClosed(a.Scope, lease.ScopeKept, detail)
		}
	}
	return w
}

// hasKeptScope reports whether a scope that w asks for is kept for it.
func (s *txState) hasKeptScope(w waitqueue.Waiter) bool {
	if w.Lineage == "" || w.Purpose != lease.Work {
		return false
	}
	isKeptForIt := func(l lease.Lease) bool { return l.KeptFor(w.Lineage) }
	return slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool {
		return w.Takes(a) && slices.ContainsFunc(s.leasesRelatedTo(w, a.Scope), isKeptForIt)
	})
}

// findBlockingKeep describes a keep of another pipeline that w waits for, or returns nil. Only the first
// request of a queue is checked against the scope itself.
func (s *txState) findBlockingKeep(f lease.Facts, w waitqueue.Waiter) *lease.Summary {
	if w.Parked != "" && w.ParkedFor != lease.ScopeKept {
		return nil
	}
	for _, a := range w.ScopeRequests {
		for _, l := range s.leasesRelatedTo(w, a.Scope) {
			if l.IsKeep() && !l.KeptFor(w.Lineage) {
				return f.Summarize(l, lease.Session{})
			}
		}
	}
	return nil
}

// promoteIfNextJob gives a new request its place before all others, if a scope is kept for it. Its
// pipeline runs already, so the request replaces nobody, whatever the mode of the group.
func (s *txState) promoteIfNextJob(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	if w.IfKept { // also while another job of its pipeline has the scope
		w.Mode = lease.ModeQueue
	}
	if !s.hasKeptScope(w) {
		return w
	}
	for _, a := range w.ScopeRequests {
		s.settleForWaiter(f, w, a)
	}
	if !s.hasKeptScope(w) { // the keep has expired
		return w
	}
	w.Mode = lease.ModeQueue
	return w.Continue(s.decider.Aging)
}
