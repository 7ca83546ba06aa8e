package decide

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// GiveUp is a lease that ends when, and only when, the request beside it is
// granted.
type GiveUp struct {
	Scope scope.Scope
	lease.ReleaseRequest
}

// step is a change that was proved and not taken over yet.
type step struct {
	scope  scope.Scope
	change lease.Change
	after  lease.Case
	answer lease.Answer
}

func (s *state) proved(sc scope.Scope, c lease.Case, ch lease.Change, a lease.Answer) (step, *lease.Answer) {
	after, err := lease.Validate(c, ch)
	if err != nil {
		s.defect = err
		a = defect(err).Answer
		return step{}, &a
	}
	return step{scope: sc, change: ch, after: after, answer: a}, nil
}

// takeOver makes a step count that session asked for.
func (s *state) takeOver(st step, session string) {
	s.apply(Action{Scope: st.scope, Session: session}, st.change, st.after)
}

// replace releases scopes of a holder and grants it others in one step, or changes nothing.
// It does not wait, and overtakes no waiting request.
func (s *state) replace(f lease.Facts, w waitqueue.Waiter, gives []GiveUp) lease.Answer {
	ends, refused := s.workOut(f, w.Session, gives)
	if refused != nil {
		return *refused
	}
	for _, a := range w.Asks {
		c := s.settled(f, a.Scope, w.Session)
		freed := false
		for _, e := range ends {
			if e.scope == a.Scope {
				c, freed = e.after, true
			}
		}
		if answer, ok := f.Admit(s.policy(a.Scope), c, w.Request(a)); !ok {
			return answer
		}
		if first := s.first(a.Scope); !freed && first != nil {
			return lease.Answer{Code: lease.Busy, Detail: fmt.Sprintf("%s waits for %s and is served first", first.Holder, a.Scope)}
		}
	}
	for _, e := range ends {
		s.takeOver(e, w.Session)
	}
	s.grant(f, w)
	w, _ = s.waiter(w.ID)
	return s.standing(f, w)
}

// workOut releases in order, each with the session as the former one leaves it.
func (s *state) workOut(f lease.Facts, session string, gives []GiveUp) ([]step, *lease.Answer) {
	holder, known := s.session(session)
	var out []step
	for _, g := range gives {
		c := s.caseOf(Action{Scope: g.Scope, Session: session})
		if known {
			c.Sessions[session] = holder
		}
		ch, a := lease.Release(f, s.policy(g.Scope), c, g.ReleaseRequest)
		if a.Code != lease.Done {
			return nil, &a
		}
		end, refused := s.proved(g.Scope, c, ch, a)
		if refused != nil {
			return nil, refused
		}
		holder = end.after.Sessions[session]
		out = append(out, end)
	}
	return out, nil
}

// first is who is next in the queue of a scope, or nil.
func (s *state) first(sc scope.Scope) *waitqueue.Waiter {
	var first *waitqueue.Waiter
	for _, w := range s.waitingFor([]scope.Scope{sc}) {
		if w.Parked == "" && !s.queues.newRequests[w.ID] && (first == nil || w.Key().Compare(first.Key()) < 0) {
			first = &w
		}
	}
	return first
}
