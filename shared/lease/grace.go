package lease

import (
	"iter"
	"slices"
	"sort"
	"time"
)

// MaxGrace is the longest grace of a session.
const MaxGrace = time.Hour

// DefaultGrace is that of a sidecar as installed. It outlasts a usual failover of Postgres.
const DefaultGrace = 2 * time.Minute

// LongestGrace returns how long the grace of s can last by the store's clock, if the node's clock is slow.
func (s Session) LongestGrace() time.Duration { return s.Grace + s.Grace/5 }

func (r RegisterRequest) boundedGrace() time.Duration { return min(max(r.Grace, 0), MaxGrace) }

// isWithinGrace reports whether the node of s may still have suspended holds (DESIGN 4.9). An expiry
// pause does not prolong this time, and no safety depends on it.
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
func (f Facts) GraceLeft(p Policy, l Lease, s Session) time.Duration {
	switch {
	case !l.isLiveWork():
		return 0
	case p.heldConnectionTime(l, s) > 0:
		return f.timeUntilEnd(p, l, s)
	case f.isWithinGrace(s):
		return f.graceEnd(s).Sub(f.Now)
	}
	return 0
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
	inGrace := func(l Lease) bool { return f.mayEndForGrant(p, l, c.Sessions[l.Session]) }
	if !slices.ContainsFunc(c.Leases, inGrace) {
		return Change{}
	}
	expire := func(c Case, l Lease, s Session) Change { return f.expireLease(p, c, l, s) }
	isEnough := func(ch Change) bool { return f.checkGrantable(p, c.Apply(ch), r) == nil }
	return takeFewestSteps(c.stepThrough(filter(c.Leases, inGrace), expire), isEnough)
}

func (f Facts) mayEndForGrant(p Policy, l Lease, s Session) bool {
	return f.IsInGrace(p, l, s) && p.heldConnectionTime(l, s) == 0
}

// takeFewestSteps merges the first steps, as few as are enough. The change is empty if no number of them is.
//
// A call of isEnough reads every lease, so it is not made for each step. While the record of the scope stays the same,
// a further end only makes more room. So it is enough to check at doubling counts and before each change of the
// record, and then to bisect.
func takeFewestSteps(steps iter.Seq[Change], isEnough func(Change) bool) Change {
	var taken []Change
	atLeast := 0 // fewer steps are not enough
	for step := range steps {
		isCheckDue := step.Scope != nil || len(taken) >= 2*atLeast
		if isCheckDue {
			if isEnough(mergeAll(taken)) {
				break
			}
			atLeast = len(taken) + 1
		}
		taken = append(taken, step)
	}
	if !isEnough(mergeAll(taken)) {
		return Change{}
	}
	more := sort.Search(len(taken)-atLeast, func(n int) bool { return isEnough(mergeAll(taken[:atLeast+n])) })
	return mergeAll(taken[:atLeast+more])
}
