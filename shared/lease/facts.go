package lease

import (
	"math"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// Facts are what a transaction knows besides the records of a scope. The transaction
// reads all of them while it holds its locks, and reads Now last.
type Facts struct {
	Now        time.Time        // the store's clock
	Generation epoch.Generation // read after the scopes are locked, because it can rise during that wait (FC-94)
	Pause      Pause
	MaxTTL     time.Duration // the longest ttl that any session of this authority may have
	LockDelay  time.Duration // the authority's lock delay; the policy of a scope may set a longer one
	Switchover bool          // a planned change of the database is under way: nothing is granted
	Failover   bool          // the last data loss is a failover, so holders may reclaim their leases
	DataLoss   *DataLoss     // the last data loss; it may still list a tenant as awaited although its nodes have reported

	// Doubt says by how much Now may be wrong. Unlike the pause, it lasts for as long as the clocks differ.
	Doubt reservation.ClockDoubt

	Domains *domain.Map // the version that was read with Generation; nil if the authority owns every scope
	Out     bool        // this replica grants nothing, because its site may have been down (S4)

	// FailoverAt is ignored.
	//
	// Deprecated: DataLoss has that time.
	FailoverAt time.Time
}

// Pause is the state of this replica's expiry pause (DESIGN 4.2).
type Pause struct {
	Elapsed time.Duration // time since the last pause began, by the replica's boottime
	Whole   bool          // there was a data loss, so the pause lasts for the longest ttl, for every session
	Cut     time.Duration // time since the data loss, by boottime; a later pause does not reset it
	Longest time.Duration // the longest ttl of any session, stored or lost; above MaxTTL if that was lowered since

	Served       ServedTime // time already served without a renewal counts toward a session's pause; may be nil
	ClockTrusted bool       // the store's clock was not stepped and agrees with the replica's: reservations end on time
}

// NoPause is a pause that ended long ago.
func NoPause() Pause { return Pause{Elapsed: math.MaxInt64} }

// isExpiryPauseOver reports whether the expiry pause has ended for a session with this ttl.
// Until then, no deadline of that session takes effect.
func (f Facts) isExpiryPauseOver(ttl, lockDelay time.Duration) bool {
	return f.expiryPauseLeft(ttl, lockDelay) == 0
}

// expiryPauseLeft returns how much longer the expiry pause lasts for a session with this ttl.
func (f Facts) expiryPauseLeft(ttl, lockDelay time.Duration) time.Duration {
	pauseLeft := ttl + lockDelay - f.Pause.Elapsed
	dataLossLeft := f.dataLossWaitLeft(ttl, lockDelay)
	return max(pauseLeft, dataLossLeft, 0)
}

// dataLossWaitLeft returns how much longer a holder may still act after a data loss has erased its records.
// The ttl of that holder is unknown, so the longest possible one counts.
func (f Facts) dataLossWaitLeft(ttl, lockDelay time.Duration) time.Duration {
	if !f.Pause.Whole {
		return 0
	}
	longestTTL := max(ttl, f.MaxTTL, f.Pause.Longest)
	return max(longestTTL+lockDelay-f.Pause.Cut, 0)
}

// Forgotten returns how much longer a process may still rely on the authority's last response, after a
// data loss has erased the process's session. It returns 0 if there was no data loss, or if that time
// has passed.
func (f Facts) Forgotten() time.Duration { return f.dataLossWaitLeft(0, f.LockDelay) }

// scopeLockDelay returns the lock delay that applies to a scope. Sidecars compute their deadlines
// from the authority's lock delay, so a policy cannot shorten it.
func (f Facts) scopeLockDelay(p Policy) time.Duration { return max(p.LockDelay, f.LockDelay) }

// sessionLockDelay returns the lock delay that applies to s on any scope. Another replica may have
// given the sidecar a lock delay that differs from this replica's. The longer one counts.
func (f Facts) sessionLockDelay(s Session) time.Duration { return max(f.LockDelay, s.LockDelay) }

// maxDeadlineAhead returns how far in the future a valid deadline of s can be. The ttl of s counts
// too, because MaxTTL may have been lowered since s was opened.
//
// The lock delay is added as a tolerance. A clock step of less than a quarter of the lock delay starts
// no expiry pause. Without the tolerance, such a step back would end the session of a live process.
func (f Facts) maxDeadlineAhead(s Session) time.Duration { return max(f.MaxTTL, s.TTL) + f.LockDelay }

// isDeadlinePending reports whether a deadline is in the future. span is the furthest ahead that the
// deadline can have been set. If it is further ahead now, the clock has been stepped back, and the
// deadline counts as passed.
func (f Facts) isDeadlinePending(deadline time.Time, span time.Duration) bool {
	left := deadline.Sub(f.Now)
	return left > 0 && left <= span
}

// Alive reports whether s may act: nobody has ended it, and its expiry is in the future. An expiry
// beyond maxDeadlineAhead counts as passed (DESIGN 3, Session 2).
func (f Facts) Alive(s Session) bool {
	return s.End == SessionOpen && f.isDeadlinePending(s.ExpiresAt, f.maxDeadlineAhead(s))
}

// Remaining returns how much longer the authority counts s as alive, or zero if s is not alive.
// Responses carry this duration and no deadline, because clocks differ between machines (DESIGN 4.3).
func (f Facts) Remaining(s Session) time.Duration {
	if !f.Alive(s) {
		return 0
	}
	return min(s.ExpiresAt.Sub(f.Now), s.TTL)
}

// HasExpired reports whether the expiry of s has passed. It is false during an expiry pause. The
// waiting requests of an expired session are not granted.
func (f Facts) HasExpired(s Session) bool {
	if !f.isSessionPauseOver(s, 0) {
		return false
	}
	return !f.isDeadlinePending(s.ExpiresAt, f.maxDeadlineAhead(s))
}

// Passed reports whether a deadline that belongs to s has passed. It is false during an expiry pause.
func (f Facts) Passed(s Session, at time.Time) bool {
	return f.isExpiryPauseOver(s.TTL, 0) && !at.After(f.Now)
}

// Stamp returns Now, truncated to the precision that every store keeps.
func (f Facts) Stamp() time.Time { return f.Now.Truncate(time.Microsecond) }

// Earliest returns the time that has certainly come, as exact as Stamp. What is stored for longer than
// an expiry pause ends by this time.
func (f Facts) Earliest() time.Time { return f.Doubt.Earliest(f.Stamp()) }

// Silent reports whether the process behind s can no longer act. Decisions about the work
// that the process had begun depend on this.
func (f Facts) Silent(s Session) bool { return f.isSessionSilent(s, f.LockDelay) }

// isSessionSilent reports whether the process behind s can no longer act. That is so if the process
// has closed the session. It is also so once the ttl and the lock delay have passed, except during an
// expiry pause.
func (f Facts) isSessionSilent(s Session, lockDelay time.Duration) bool {
	if s.End == SessionClosed {
		return true
	}
	lockDelay = max(lockDelay, s.LockDelay)
	if !f.isSessionPauseOver(s, lockDelay) {
		return false
	}
	return !f.isDeadlinePending(s.ExpiresAt.Add(lockDelay), f.maxDeadlineAhead(s)+lockDelay)
}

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
	isLiveWork := l.State == Live && l.Purpose == Work
	return isLiveWork && f.isWithinGrace(s) && f.isSessionSilent(s, f.scopeLockDelay(p))
}

// GraceLeft returns the time until the grace of l, a lease of s, is over. It is zero if l has no grace.
func (f Facts) GraceLeft(l Lease, s Session) time.Duration {
	if l.State != Live || l.Purpose != Work || !f.isWithinGrace(s) {
		return 0
	}
	return f.graceEnd(s).Sub(f.Now)
}

func (f Facts) graceEnd(s Session) time.Time { return s.ExpiresAt.Add(f.sessionLockDelay(s) + s.Grace) }

// expireLeasesForGrant ends leases in their grace, one by one, until r can be granted. If that is not
// enough, it ends none. So a lease stays if its end would only close its scope.
func (f Facts) expireLeasesForGrant(p Policy, c Case, r AcquireRequest) Change {
	isHealthCheck := r.Purpose == Clean && c.Scope.State == Open
	if isHealthCheck { // ending a lease would block the scope, and the check would then be granted as a reset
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

// ServedTime knows for how long replicas have served while a session was not renewed (DESIGN 4.2).
type ServedTime interface {
	// SinceRenewal is never more than the time since the last renewal of s.
	SinceRenewal(s Session) time.Duration
}

// isSessionPauseOver is isExpiryPauseOver for the expiry of s itself. The time that other replicas
// and earlier processes have served counts too, but not toward the wait after a data loss.
func (f Facts) isSessionPauseOver(s Session, lockDelay time.Duration) bool {
	if f.Pause.Served != nil {
		f.Pause.Elapsed = max(f.Pause.Elapsed, f.Pause.Served.SinceRenewal(s))
	}
	return f.isExpiryPauseOver(s.TTL, lockDelay)
}
