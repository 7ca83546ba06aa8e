package decide

import (
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// This file keeps a change of the configuration from changing what a lease stands for.

// admitUnderTerms is Admit, and also protects the leases that were granted under another configuration.
func (s *txState) admitUnderTerms(f lease.Facts, c lease.Case, w waitqueue.Waiter, a waitqueue.ScopeRequest) (lease.Answer, bool) {
	if refused := s.devices.checkStillListed(w, a.Scope); refused != nil {
		return *refused, false
	}
	p := s.policyOf(a.Scope)
	if refused := s.devices.checkDeviceName(p, c, w); refused != nil {
		return *refused, false
	}
	answer, ok := f.Admit(p, c, w.Request(a))
	if !ok {
		return answer, false
	}
	if holder, found := findHolderWithLimit(p, c, a); found {
		return lease.Answer{Code: lease.Busy, Holder: f.Summarize(holder, c.Sessions[holder.Session]), Epoch: c.Scope.Epoch}, false
	}
	if why := s.devices.findWithholdReason(a.Scope); why != "" {
		s.scheduleQueueCheck(a.Scope, f.Now.Add(poolRecheck)) // the release of an alias does not lock this scope
		return lease.Answer{Code: lease.Busy, Detail: why, Epoch: c.Scope.Epoch}, false
	}
	return answer, true
}

// markParallel is on a lease that has units although its policy lets other jobs run beside it.
const markParallel lease.Mark = "parallel"

// findHolderWithLimit returns a job that keeps a request without units from running beside it. That job was
// granted its units under a policy with a limit, and relies on it.
func findHolderWithLimit(p lease.Policy, c lease.Case, a waitqueue.ScopeRequest) (lease.Lease, bool) {
	if p.Slots() > 0 && (a.Units > 0 || isParallelByRequest(p, a.Scope)) {
		return lease.Lease{}, false
	}
	for _, l := range c.Leases {
		_, admitsOthers := l.Marks[markParallel]
		worksWithUnits := l.Purpose == lease.Work && l.Units() > 0 && !l.IsKeep()
		if worksWithUnits && !admitsOthers {
			return l, true
		}
	}
	return lease.Lease{}, false
}

// isParallelByRequest reports whether a request without units has chosen that by its own mode. In a workflow
// group it can do so without any change of the policy.
func isParallelByRequest(p lease.Policy, sc scope.Scope) bool {
	return sc.Kind() == scope.WorkflowGroup && p.Mode != lease.ModeAllowParallel
}

// addParallelMark marks the grant to a job that overrides the mode allow-parallel of its policy.
func addParallelMark(p lease.Policy, ch *lease.Change, granted *lease.Lease) {
	if p.Mode != lease.ModeAllowParallel || granted.Purpose != lease.Work || !granted.Exclusive {
		return
	}
	addGrantMark(ch, granted, markParallel, "")
}

// addGrantMark is markGrant for a mark that only this package reads.
func addGrantMark(ch *lease.Change, granted *lease.Lease, mark lease.Mark, value string) {
	markGrant(ch, granted, func(l lease.Lease) lease.Lease {
		marks := lease.Marks{mark: value}
		maps.Copy(marks, l.Marks)
		l.Marks = marks
		return l
	})
}

// markGrant applies addMark to both copies of a granted lease: the one that ch stores, and the one in the response.
func markGrant(ch *lease.Change, granted *lease.Lease, addMark func(lease.Lease) lease.Lease) {
	for i, l := range ch.Leases {
		if l.ID == granted.ID {
			ch.Leases[i] = addMark(l)
		}
	}
	*granted = addMark(*granted)
}

// passOn ends leases and grants w in one step. No reset runs in between, so its devices keep their listings.
func (s *txState) passOn(f lease.Facts, ends []validatedChange, session string, w waitqueue.Waiter) {
	for _, end := range ends {
		if slices.Contains(w.Scopes(), end.scope) {
			s.devices.passedOn = append(s.devices.passedOn, end.scope)
		}
		s.applyValidated(end, session)
	}
	s.grantAllScopes(f, w)
	for _, end := range ends {
		if slices.Contains(s.devices.passedOn, end.scope) {
			s.closeIfUnitsAreLeft(f, end)
		}
	}
	s.devices.passedOn = nil
}
