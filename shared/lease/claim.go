package lease

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// Ref names one lease exactly. Every request about a lease carries it, so that a delayed
// request for an old lease cannot change a newer one (FC-10).
type Ref struct {
	Session string
	Nonce   string
	Lease   string
	Epoch   epoch.Epoch
}

// findLease returns the lease that r names, if it has not ended.
func (c Case) findLease(r Ref) (Lease, bool) {
	for _, l := range c.Leases {
		if l.ID == r.Lease && l.Epoch == r.Epoch && l.Session == r.Session {
			return l, true
		}
	}
	return Lease{}, false
}

// Claim turns a grant into ownership; a retry gets the same response. Remaining in
// the answer counts from the sending of the claim. A claim that comes after
// the claim timeout finds the lease ended: Lost with reason NoLease
// (DESIGN 3, Session 6; FC-15, FC-92).
func Claim(f Facts, p Policy, c Case, r Ref) (Change, Answer) {
	s := c.Sessions[r.Session]
	if refused := f.CheckSession(s, r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	l, ok := c.findLease(r)
	if !ok {
		return ch, lostAnswer(c, r)
	}
	s = c.Sessions[s.ID]
	switch l.State {
	case Granted:
		if f.Switchover || f.Forgotten() > 0 { // a failover could lose this claim, and no recovery would know of it
			how := endDetails{by: Authority, detail: "nothing is claimed while nothing is granted", clean: true}
			ended := f.endLease(p, c, l, s, Unclaimed, how)
			return ch.merge(ended), lostAnswer(c, r)
		}
		l.State = Live
		ch = ch.merge(Change{Leases: []Lease{l}})
	case Live: // a retry, or a grant that needed no claim
	case Draining, Ended:
		return ch, Answer{Code: Lost, Reason: NoLease, Detail: string(l.EndReason), Lease: &l, Version: s.Version(f.Generation)}
	}
	return ch, Answer{
		Code:      Claimed,
		Lease:     &l,
		Epoch:     l.Epoch,
		Remaining: f.remainingLeaseTime(l, s),
		Version:   s.Version(f.Generation),
	}
}

// remainingLeaseTime is how long l may be trusted: the session's time or the lease's
// own limit, whichever ends first.
func (f Facts) remainingLeaseTime(l Lease, s Session) time.Duration {
	left := f.Remaining(s)
	if !l.MaxUntil.IsZero() {
		left = min(left, max(f.timeUntilLimit(l), 0))
	}
	return left
}

// Renew moves a lease's own limit to now plus extend, within the policy's longest hold. It never
// shortens the limit, so a delayed retry is harmless. A lease without a limit gets none. Renew
// never changes an epoch and never creates anything (FC-02, FC-03).
func Renew(f Facts, p Policy, c Case, r Ref, extend time.Duration) (Change, Answer) {
	s := c.Sessions[r.Session]
	if refused := f.CheckSession(s, r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	l, ok := c.findLease(r)
	if !ok || l.State != Live {
		return ch, lostAnswer(c, r)
	}
	s = c.Sessions[s.ID]
	until := f.renewedMaxUntil(p, c, l, extend)
	hasLimit := !l.MaxUntil.IsZero()
	if hasLimit && until.After(l.MaxUntil) {
		l.MaxUntil = until
		ch = ch.merge(Change{Leases: []Lease{l}})
	}
	return ch, Answer{
		Code:      Renewed,
		Lease:     &l,
		Epoch:     l.Epoch,
		Remaining: f.remainingLeaseTime(l, s),
		Version:   s.Version(f.Generation),
	}
}

// renewedMaxUntil returns now plus extend, but no later than the policy's longest hold and the next
// hard reservation of the lease's units allow.
func (f Facts) renewedMaxUntil(p Policy, c Case, l Lease, extend time.Duration) time.Time {
	until := f.Now.Add(extend)
	last := l.AcquiredAt.Add(p.MaxHold)
	if p.MaxHold > 0 && until.After(last) {
		until = last
	}
	c.Leases = filter(c.Leases, func(other Lease) bool { return other.ID != l.ID })
	end, _ := f.Calendar(p, c).Bound(l.Units(), "", f.Now)
	if !end.IsZero() && until.After(end) {
		until = end
	}
	return until
}

func lostAnswer(c Case, r Ref) Answer {
	return Answer{
		Code:   Lost,
		Reason: NoLease,
		Epoch:  c.Scope.Epoch,
		Detail: fmt.Sprintf("lease %s with epoch %d is not held by this session; the scope's epoch is %d", r.Lease, r.Epoch, c.Scope.Epoch),
	}
}
