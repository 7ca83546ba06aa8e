package lease

import "time"

// This file tells users when a lease ends. Every view takes those times from here. No rule reads them.

// markPlannedEnd is the time at which the node plans to release the lease, in RFC 3339. It is no limit: an
// extension that the authority has not learned of must not cost the holder its lease.
const markPlannedEnd Mark = "planned-end"

// ForecastEnd returns when l, a lease of s, ends if s is not renewed again. With the policy free, a grant to
// another request can end it before its grace is over. An expiry pause delays the end.
func (f Facts) ForecastEnd(p Policy, l Lease, s Session) time.Time {
	switch {
	case l.State == Ended:
		return l.EndedAt
	case l.isSessionless():
		return l.MaxUntil
	case s.ID == "" || s.End == SessionClosed:
		return f.Now
	}
	delay := f.EndDelay(p, l, s)
	silentAt := s.ExpiresAt.Add(delay)
	if l.State == Draining && !l.hasSurvivors() {
		return l.DrainUntil.Add(delay)
	}
	if l.State == Granted && l.ClaimBy.Before(silentAt) {
		return l.ClaimBy
	}
	hasGrace := l.State == Live && l.Purpose == Work && s.End == SessionOpen
	if !hasGrace {
		return silentAt
	}
	end := f.graceEnd(s)
	if !l.MaxUntil.IsZero() && l.MaxUntil.Before(end) { // it drains then, and has no grace any more
		end = l.MaxUntil
	}
	if end.Before(silentAt) {
		return silentAt
	}
	return end
}

// PlannedEnd returns when l ends although its node renews it: when the node plans to release it, or at its
// limit if that is earlier. It is zero if there is neither, and for a lease that drains or has ended.
func (l Lease) PlannedEnd() time.Time {
	if l.State == Draining || l.State == Ended {
		return time.Time{}
	}
	planned, _ := time.Parse(time.RFC3339, l.Marks[markPlannedEnd]) // zero without the mark
	isLimitEarlier := !l.MaxUntil.IsZero() && l.MaxUntil.Before(planned)
	if planned.IsZero() || isLimitEarlier {
		return l.MaxUntil
	}
	return planned
}

// RecordPlannedEnd notes that the node of a live lease plans to release it after the duration in. With 0 it
// removes the note. A report for any other lease answers AlreadyEnded.
func (f Facts) RecordPlannedEnd(c Case, r Ref, in time.Duration) (Change, Answer) {
	s := c.Sessions[r.Session]
	if refused := s.checkReporter(r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	l, found := c.findLease(r)
	if !found || l.State != Live {
		return Change{}, Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: "lease " + r.Lease + " is not live"}
	}
	if in > 0 {
		l.Marks = l.Marks.with(markPlannedEnd, f.Now.Add(in).UTC().Round(time.Second).Format(time.RFC3339))
	} else {
		l.Marks = l.Marks.without(markPlannedEnd)
	}
	return Change{Leases: []Lease{l}}, Answer{Code: Done, Epoch: c.Scope.Epoch}
}
