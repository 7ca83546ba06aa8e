package decide

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Keeping makes the action of Release or Cleaned keep its scope for the next job of the pipeline.
// It loads the whole queue, because that job may wait anywhere in it. It loads every reservation,
// because a keep can reach further than a lease.
func Keeping(release Action, r lease.KeepRequest) Action {
	both := release
	both.rule = func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
		ch, a := release.rule(f, p, c)
		return lease.Keep(f, p, c, ch, a, r)
	}
	out := release
	out.whole, out.calendar, out.rule = true, true, nil
	out.desk = func(s *state, f lease.Facts) lease.Answer {
		if s.knows(r.LeaseID) {
			return lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: fmt.Sprintf("command_id %s is the id of a lease; use a new ULID", r.LeaseID)}
		}
		result := s.one(f, both)
		s.defect = result.Defect
		s.moveNextJobsAhead(release.Scope)
		return result.Answer
	}
	return out
}

// VerbGiveBack ends a keep for its pipeline.
const VerbGiveBack Verb = "give-back"

// GiveBack ends the keeps of a lineage on a scope.
func GiveBack(s scope.Scope, r lease.GiveBackRequest) Action {
	return Action{Verb: VerbGiveBack, Scope: s, Session: r.Session,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.GiveBack(f, p, c, r)
		}}
}

// moveNextJobsAhead moves the requests for which sc is kept to the front of their queues. Behind a
// request that waits for the keep, they would wait until it has run out.
func (s *state) moveNextJobsAhead(sc scope.Scope) {
	for _, w := range s.waitingFor([]scope.Scope{sc}) {
		switch {
		case w.Continues || !s.continues(w):
		case !s.locked(w):
			s.wider = append(s.wider, w.Scopes()...)
		default:
			s.put(w.Continue(s.desk.Aging))
		}
	}
}

// continues reports whether a scope that w asks for is kept for it.
func (s *state) continues(w waitqueue.Waiter) bool {
	return w.Lineage != "" && w.Purpose == lease.Work && slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool {
		return w.Takes(a) && slices.ContainsFunc(s.leasesOf(s.id(a.Scope)), func(l lease.Lease) bool { return l.KeptFor(w.Lineage) })
	})
}

// keptFrom describes a keep of another pipeline that w waits for, or returns nil. Only the first
// request of a queue asks the scope itself.
func (s *state) keptFrom(f lease.Facts, w waitqueue.Waiter) *lease.Summary {
	for _, a := range w.Asks {
		for _, l := range s.leasesOf(s.id(a.Scope)) {
			if l.IsKeep() && !l.KeptFor(w.Lineage) && w.Parked == "" {
				return f.Summarize(l, lease.Session{})
			}
		}
	}
	return nil
}

// asNextJob gives a new request its place before all others, if a scope is kept for it. Its
// pipeline runs already, so the request replaces nobody, whatever the mode of the group.
func (s *state) asNextJob(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	if w.IfKept { // also while another job of its pipeline has the scope
		w.Mode = lease.ModeQueue
	}
	if !s.continues(w) {
		return w
	}
	for _, a := range w.Asks {
		s.settled(f, a.Scope, w.Session)
	}
	if !s.continues(w) { // the keep has run out
		return w
	}
	w.Mode = lease.ModeQueue
	return w.Continue(s.desk.Aging)
}
