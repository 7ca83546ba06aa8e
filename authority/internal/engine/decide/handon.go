package decide

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// handOn ends the lease that r names and grants its scope, under a new epoch, to
// the request that was chosen for it, even when others wait. Nothing changes when that
// request cannot be granted everything that it asks for.
func (s *state) handOn(f lease.Facts, sc scope.Scope, r lease.ReleaseRequest, to string) lease.Answer {
	w, ok := s.waiter(to)
	if !ok || w.State != waitqueue.Waiting || !slices.Contains(w.Scopes(), sc) {
		return noSuccessor("request %s is not in the queue of %s", to, sc)
	}
	if len(w.Asks) > 1 { // whatever this transaction has locked: the others may be busy
		return noSuccessor("request %s waits for other scopes too; release %s instead", to, sc)
	}
	if why, detail := s.over(f, w); why != lease.NoReason {
		return noSuccessor("request %s: %s", to, detail)
	}
	heir, _ := s.session(w.Session)
	if !f.Alive(heir) {
		return noSuccessor("request %s: its node is silent", to)
	}
	r.Why = lease.HandedOff
	ends, refused := s.workOut(f, r.Session, []GiveUp{{Scope: sc, ReleaseRequest: r}})
	if refused != nil {
		return *refused
	}
	end := ends[0]
	if _, known := end.after.Sessions[heir.ID]; !known {
		end.after.Sessions[heir.ID] = heir
	}
	if refusal, ok := f.Admit(s.policy(sc), end.after, w.Request(w.Asks[0])); !ok {
		return noSuccessor("request %s cannot be granted %s: %s: %s", to, sc, refusal.Reason, refusal.Detail)
	}
	s.takeOver(end, r.Session)
	s.grant(f, w)
	if s.policy(sc).OnUncleanEnd == lease.CleanAfter {
		s.claimFor(f, heir, w.Asks[0])
	}
	return end.answer
}

// claimFor claims the grant of an heir at once. A device that is handed on was not reset, and a grant
// that ends unclaimed would leave it to the next request as clean (FC-82).
func (s *state) claimFor(f lease.Facts, heir lease.Session, a waitqueue.Ask) {
	c := s.caseOf(Action{Scope: a.Scope, Session: heir.ID})
	ch, answer := lease.Claim(f, s.policy(a.Scope), c, lease.Ref{Session: heir.ID, Nonce: heir.Nonce, Lease: a.Lease, Epoch: c.Scope.Epoch})
	if claimed, refused := s.proved(a.Scope, c, ch, answer); refused == nil {
		s.takeOver(claimed, "")
	}
}

func noSuccessor(format string, args ...any) lease.Answer {
	return lease.Answer{Code: lease.Rejected, Reason: lease.NoSuccessor, Detail: fmt.Sprintf(format, args...)}
}
