package lease

import (
	"slices"
	"time"
)

// MaxGrace is the longest grace of a session.
const MaxGrace = time.Hour

func (r RegisterRequest) boundedGrace() time.Duration { return min(max(r.Grace, 0), MaxGrace) }

// isWithinGrace reports whether the node of s may still have suspended holds (DESIGN 4.9). An expiry
// pause does not prolong the grace, and no safety depends on it.
func (f Facts) isWithinGrace(s Session) bool {
	if s.Grace <= 0 || s.End != SessionOpen {
		return false
	}
	after := f.sessionLockDelay(s) + s.Grace
	return f.isDeadlinePending(s.ExpiresAt.Add(after), f.maxDeadlineAhead(s)+after)
}

// IsInGrace reports whether l, a lease of s, has expired and stays until its scope is granted to
// another request. Nothing acts under it, and its holder may continue if it stays.
func (f Facts) IsInGrace(p Policy, l Lease, s Session) bool {
	return l.isLiveWork() && f.isWithinGrace(s) && f.isSessionSilent(s, f.scopeLockDelay(p))
}

func (l Lease) isLiveWork() bool { return l.State == Live && l.Purpose == Work }

// GraceLeft returns the time until the grace of l, a lease of s, is over. It is zero if l has no grace.
func (f Facts) GraceLeft(l Lease, s Session) time.Duration {
	if !l.isLiveWork() || !f.isWithinGrace(s) {
		return 0
	}
	return f.graceEnd(s).Sub(f.Now)
}

func (f Facts) graceEnd(s Session) time.Time { return s.ExpiresAt.Add(f.sessionLockDelay(s) + s.Grace) }

// expireLeasesForGrant ends leases in their grace, one by one, until r can be granted. If that is not
// enough, it ends none. So a lease stays if its end would only close its scope.
func (f Facts) expireLeasesForGrant(p Policy, c Case, r AcquireRequest) Change {
	isHealthCheck := r.Purpose == Clean && c.Scope.State == Open
	if isHealthCheck {
		// Ending a lease would block the scope, and the check would then be granted as a reset.
		return Change{}
	}
	inGrace := func(l Lease) bool { return f.IsInGrace(p, l, c.Sessions[l.Session]) }
	if !slices.ContainsFunc(c.Leases, inGrace) {
		return Change{}
	}
	var ch Change
	left := filter(c.Leases, inGrace)
	for {
		current := c.Apply(ch)
		if f.checkGrantable(p, current, r) == nil {
			return ch
		}
		if len(left) == 0 {
			return Change{}
		}
		l := left[0]
		left = left[1:]
		ch = ch.merge(f.expireLease(p, current, l, current.Sessions[l.Session]))
	}
}
