package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// reviveAfter is when a waiter is looked at again whose session may have been
// renewed since: its heartbeats look at no queue.
const reviveAfter = time.Second

// tryGrant grants everything that w asks for, or nothing (I8). It returns whether w has
// left the queue, waits in it, or lets others pass.
func (s *state) tryGrant(f lease.Facts, w waitqueue.Waiter) waitqueue.Turn {
	if !s.locked(w) {
		return s.checkPartlyLocked(f, w)
	}
	if v, _ := s.session(w.Session); !f.Alive(v) { // time may not decide about it now
		for _, a := range w.Asks {
			s.wake(a.Scope, f.Now.Add(reviveAfter))
		}
		return waitqueue.Stays
	}
	w, refusal, ok := s.place(f, w)
	switch {
	case w.Parked != "":
		return waitqueue.Passes
	case ok && s.reached(w):
		s.grant(f, w)
		s.notePassed(w)
		return waitqueue.Done
	case ok: // others go first
		return waitqueue.Stays
	case refusal.Code == lease.Rejected:
		s.refuse(f, w, refusal)
		return waitqueue.Done
	}
	s.queues.answers[w.ID] = []lease.Answer{refusal}
	return waitqueue.Stays
}

// expireOrPark ends the wait of w when its time or its session has ended or a scope has
// moved to another site, and parks w when a scope is closed to it. For a waiter whose
// scopes are not all locked it only requests a transaction that locks them.
func (s *state) expireOrPark(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	why, detail := s.over(f, w)
	moved := s.elsewhere(f, w)
	switch {
	case !s.locked(w):
		if why != lease.NoReason || moved != nil || (w.Parked != "" && !s.stillParked(f, w)) {
			s.lookAgain(w.Scopes())
		}
	case why != lease.NoReason:
		s.leave(f, w, why, detail)
	case moved != nil:
		s.refuse(f, w, *moved)
	default:
		s.place(f, w)
	}
	w, _ = s.waiter(w.ID)
	return w
}

// elsewhere returns the refusal of w if another site owns one of its scopes. During a handover it
// keeps the queue due, because nothing else may serve that of a closed scope.
func (s *state) elsewhere(f lease.Facts, w waitqueue.Waiter) *lease.Answer {
	if f.Domains == nil {
		return nil
	}
	for _, a := range w.Asks {
		if refused := f.Elsewhere(a.Scope); refused != nil {
			return refused
		}
		if barred := f.BarredForLong(a.Scope.String()); barred != nil && barred.Reason == lease.Handover {
			s.wake(a.Scope, f.Now.Add(barred.RetryAfter))
		}
	}
	return nil
}

// place asks every scope of w whether it would be granted. It parks w when neither time
// nor a release can help, and unparks it when they can again. A parked waiter lets others
// pass; any other one keeps its place in all of its queues.
func (s *state) place(f lease.Facts, w waitqueue.Waiter) (waitqueue.Waiter, lease.Answer, bool) {
	refusal, closed, ok := s.admits(f, w)
	parked := w.Park(s.heir(w))
	if parked.Parked == "" && !ok && refusal.Closed() {
		s.queues.answers[w.ID] = []lease.Answer{naming(w, closed, refusal)}
		parked = w.ParkClosed(closed, s.closedFor(f, w, refusal), refusal.Detail)
	}
	if w.Parked == parked.Parked && w.ParkedBy == parked.ParkedBy {
		return w, refusal, ok
	}
	w = parked
	s.put(w)
	if !s.queues.newRequests[w.ID] {
		s.tell(w)
	}
	return w, refusal, ok
}

// checkPartlyLocked is tryGrant for a waiter whose scopes are not all locked. It requests
// a transaction that locks them, but only when that could change something: otherwise two
// waiters for sets would request transactions for each other for ever.
func (s *state) checkPartlyLocked(f lease.Facts, w waitqueue.Waiter) waitqueue.Turn {
	if w.Parked != "" && s.stillParked(f, w) {
		return waitqueue.Passes
	}
	s.keepTimers(f, w)
	if s.queueChanged(f, w) && !s.partlyBusy(f, w) {
		s.lookAgain(w.Scopes())
		s.queues.undecided[w.ID] = true
		return waitqueue.Undecided
	}
	return waitqueue.Stays
}

// keepTimers keeps the times at which the queues of w are due. Without all locks it is
// unknown what they are for.
func (s *state) keepTimers(f lease.Facts, w waitqueue.Waiter) {
	for _, a := range w.Asks {
		if at := s.loaded.Scopes[s.id(a.Scope)].DueAt; at.After(f.Now) {
			s.wake(a.Scope, at)
		}
	}
}

// stillParked reports whether nothing that was locked lets w go on.
func (s *state) stillParked(f lease.Facts, w waitqueue.Waiter) bool {
	at := slices.IndexFunc(w.Asks, func(a waitqueue.Ask) bool { return a.Scope == w.ParkedBy })
	if _, locked := s.loaded.Scopes[s.id(w.ParkedBy)]; !locked || at < 0 {
		return true
	}
	if by, _ := s.heir(w); by == w.ParkedBy {
		return true
	}
	answer, ok := f.Admit(s.policy(w.ParkedBy), s.settled(f, w.ParkedBy, w.Session), w.Request(w.Asks[at]))
	return !ok && answer.Closed()
}

// locked reports whether everything that w asks for was locked by this
// transaction: only then may anything of it change.
func (s *state) locked(w waitqueue.Waiter) bool {
	for _, a := range w.Asks {
		if _, ok := s.loaded.Scopes[s.id(a.Scope)]; !ok {
			return false
		}
	}
	return true
}

// partlyBusy reports whether w has to wait for what was locked, whatever becomes
// of the rest.
func (s *state) partlyBusy(f lease.Facts, w waitqueue.Waiter) bool {
	for _, a := range w.Asks {
		if _, ok := s.loaded.Scopes[s.id(a.Scope)]; !ok {
			continue
		}
		if answer, ok := s.ask(f, w, a); !ok && answer.Code == lease.Busy {
			return true
		}
	}
	return false
}

// over returns the reason for which the wait of w has ended without a grant: its session
// has ended, or its time. Time decides only where it may (FC-01).
func (s *state) over(f lease.Facts, w waitqueue.Waiter) (lease.Reason, string) {
	v, ok := s.session(w.Session)
	switch {
	case !ok || v.End != lease.SessionOpen:
		return lease.SessionEnded, "its session has ended"
	case f.Gone(v):
		return lease.SessionExpired, "its session expired while it waited"
	case !s.queues.newRequests[w.ID] && f.Passed(v, w.WaitUntil):
		return lease.WaitOver, fmt.Sprintf("not granted within %s", w.WaitUntil.Sub(w.EnqueuedAt))
	}
	return lease.NoReason, ""
}

// heir returns the scope that the operation of w holds and will hand over to it, with a
// text for people.
func (s *state) heir(w waitqueue.Waiter) (scope.Scope, string) {
	if !w.Heir {
		return scope.Scope{}, ""
	}
	for _, a := range w.Asks {
		for _, l := range s.leasesOf(s.id(a.Scope)) {
			if l.Lineage != "" && l.Lineage == w.Lineage && !l.IsKeep() {
				return a.Scope, fmt.Sprintf("waits until %s hands %s over", l.Holder, a.Scope)
			}
		}
	}
	return scope.Scope{}, ""
}

// admits asks every scope of w, and returns the refusal with the scope that refuses. A
// closed scope outweighs a busy one.
func (s *state) admits(f lease.Facts, w waitqueue.Waiter) (lease.Answer, scope.Scope, bool) {
	var busy *lease.Answer
	for _, a := range w.Asks {
		answer, ok := s.ask(f, w, a)
		switch {
		case ok:
		case answer.Code == lease.Busy:
			if busy == nil {
				busy = &answer
			}
		default:
			return answer, a.Scope, false
		}
	}
	if busy != nil {
		return *busy, scope.Scope{}, false
	}
	return lease.Answer{}, scope.Scope{}, true
}

// ask puts one of the asks of w to its scope. It has w looked at again when the
// scope is busy for a reason that no lease's end takes away.
func (s *state) ask(f lease.Facts, w waitqueue.Waiter, a waitqueue.Ask) (lease.Answer, bool) {
	answer, ok := f.Admit(s.policy(a.Scope), s.settled(f, a.Scope, w.Session), w.Request(a))
	if !ok && answer.Code == lease.Busy && answer.Reason != lease.NoReason {
		s.wake(a.Scope, f.Now.Add(answer.RetryAfter))
	}
	return answer, ok
}

// settled is the case of a scope without what is over.
func (s *state) settled(f lease.Facts, sc scope.Scope, session string) lease.Case {
	a := Action{Scope: sc, Session: session}
	c := s.caseOf(a)
	if ch := f.Settle(s.policy(sc), c); len(ch.Leases) > 0 || len(ch.Promises) > 0 {
		s.apply(Action{Scope: sc}, ch, c.Apply(ch))
		c = s.caseOf(a)
	}
	return c
}

// grant gives w everything that it asks for. Nothing is taken over unless all
// of it is proved.
func (s *state) grant(f lease.Facts, w waitqueue.Waiter) {
	holder, _ := s.session(w.Session)
	steps, answers := make([]step, len(w.Asks)), make([]lease.Answer, len(w.Asks))
	for i, a := range w.Asks {
		var refused *lease.Answer
		if steps[i], refused = s.granting(f, a.Scope, holder, w.Request(a)); refused != nil {
			s.refuse(f, w, *refused)
			return
		}
		holder, answers[i] = steps[i].change.Sessions[0], steps[i].answer
	}
	speaker := ""
	if s.queues.newRequests[w.ID] {
		speaker = w.Session // it is told by its answer
	}
	for _, st := range steps {
		s.takeOver(st, speaker)
	}
	s.queues.answers[w.ID] = answers
	s.put(w.Serve(f.Stamp()))
}

// granting works out the grant of one scope, or says why there is none.
func (s *state) granting(f lease.Facts, sc scope.Scope, holder lease.Session, r lease.AcquireRequest) (step, *lease.Answer) {
	c := s.caseOf(Action{Scope: sc})
	c.Sessions[holder.ID] = holder
	ch, a := f.Grant(s.policy(sc), c, holder, r)
	if a.Code != lease.Acquired {
		return step{}, &a
	}
	if s.knows(a.Lease.ID) {
		return step{}, &lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: fmt.Sprintf("lease_id %s belongs to another lease; use a new ULID", a.Lease.ID)}
	}
	a.Receipt = s.desk.receipt(*a.Lease)
	return s.proved(sc, c, ch, a)
}

// refuse ends the waiting with what a scope answered.
func (s *state) refuse(f lease.Facts, w waitqueue.Waiter, a lease.Answer) {
	s.queues.answers[w.ID] = []lease.Answer{a}
	w.Site = a.Site
	s.leave(f, w, a.Reason, a.Detail)
}

// leave ends the waiting; its sidecar finds out by its set.
func (s *state) leave(f lease.Facts, w waitqueue.Waiter, why lease.Reason, detail string) {
	if !s.queues.newRequests[w.ID] {
		s.tell(w)
		s.noteLeft(f, w, why, detail)
	}
	s.put(w.Leave(f.Stamp(), why, detail))
}

// tell raises the set version of the waiter's session.
func (s *state) tell(w waitqueue.Waiter) {
	if v, ok := s.session(w.Session); ok && v.End == lease.SessionOpen {
		v.SetVersion++
		s.sessions.put(v.ID, v)
		s.moved[v.ID] = true
	}
}
