package lease

import (
	"math"
	"time"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// Facts are what a transaction knows besides the records of a scope. All of
// them were read under its locks; Now was read last.
type Facts struct {
	Now        time.Time        // the store's clock
	Generation epoch.Generation // read in a statement after the scope locks (FC-94)
	Pause      Pause
	MaxTTL     time.Duration // the longest ttl that any session of this authority may have
	LockDelay  time.Duration // for decisions on sessions as such
	Switchover bool          // a planned change of the database is under way: nothing is granted
	Failover   bool          // the last data loss is a failover, so holders may reclaim their leases
	DataLoss   *DataLoss     // the last one; it may await tenants whose nodes have reported meanwhile

	Domains *domain.Map // of the version that was read with Generation; nil: the authority owns every scope
	Out     bool        // the site may have been down, and this replica grants nothing (S4)

	// FailoverAt is ignored.
	//
	// Deprecated: DataLoss has that time.
	FailoverAt time.Time
}

// Pause is the state of this replica's expiry pause (DESIGN 4.2).
type Pause struct {
	Elapsed time.Duration // boottime of the replica since the last pause began
	Whole   bool          // after a data loss: the longest ttl counts for every session
	Cut     time.Duration // boottime since the data loss; a later pause does not prolong the wait
	Longest time.Duration // ttl of any session, stored or forgotten: MaxTTL may have been longer when it was opened

	Served       ServedTime // ends the pause earlier for a session that was not renewed; may be nil
	ClockTrusted bool       // the store's clock was not stepped and agrees with the replica's: reservations end on time
}

// NoPause is a pause that ended long ago.
func NoPause() Pause { return Pause{Elapsed: math.MaxInt64} }

// isExpiryPauseOver reports whether the passing of time may end or start anything of
// a session with this ttl.
func (f Facts) isExpiryPauseOver(ttl, lockDelay time.Duration) bool {
	return f.expiryPauseLeft(ttl, lockDelay) == 0
}

// expiryPauseLeft is how long the expiry pause still holds for a session with this
// ttl.
func (f Facts) expiryPauseLeft(ttl, lockDelay time.Duration) time.Duration {
	return max(ttl+lockDelay-f.Pause.Elapsed, f.dataLossWaitLeft(ttl, lockDelay), 0)
}

// dataLossWaitLeft is how long a holder that the store has lost may still act, if it had this ttl,
// any that is allowed today, or that of a stored session.
func (f Facts) dataLossWaitLeft(ttl, lockDelay time.Duration) time.Duration {
	if !f.Pause.Whole {
		return 0
	}
	longestTTL := max(ttl, f.MaxTTL, f.Pause.Longest)
	return max(longestTTL+lockDelay-f.Pause.Cut, 0)
}

// Forgotten is how long a process that the store forgot in a data loss may still trust its last
// response; 0: there was no data loss, or that time has passed.
func (f Facts) Forgotten() time.Duration { return f.dataLossWaitLeft(0, f.LockDelay) }

// scopeLockDelay is the lock delay that applies to a scope. Sidecars build their budget
// on the authority's, so no policy goes below it.
func (f Facts) scopeLockDelay(p Policy) time.Duration { return max(p.LockDelay, f.LockDelay) }

// sessionLockDelay is the lock delay that applies to s, whatever the scope. This replica's lock delay
// may differ from the one that another replica told the sidecar of s, so the longer one counts.
func (f Facts) sessionLockDelay(s Session) time.Duration { return max(f.LockDelay, s.LockDelay) }

// maxDeadlineAhead is the longest time ahead that a deadline of s can lie. A session may
// have been opened under a longer MaxTTL than today's. The lock delay is added
// because a step of the clock by less than a quarter of it begins no pause:
// without it, a tiny step back would end the session of a live process.
func (f Facts) maxDeadlineAhead(s Session) time.Duration { return max(f.MaxTTL, s.TTL) + f.LockDelay }

// isDeadlinePending reports whether a deadline, set at most span ahead, lies in the
// future. One further ahead than span was set by a clock since stepped back.
func (f Facts) isDeadlinePending(deadline time.Time, span time.Duration) bool {
	left := deadline.Sub(f.Now)
	return left > 0 && left <= span
}

// Alive reports whether s may act: nobody has ended it, and its expiry lies in the future, but no
// further than maxDeadlineAhead allows (DESIGN 3, Session 2).
func (f Facts) Alive(s Session) bool {
	return s.End == SessionOpen && f.isDeadlinePending(s.ExpiresAt, f.maxDeadlineAhead(s))
}

// Remaining is how long the authority will still count s as alive; zero when
// it is not. It is what responses carry, never a deadline (DESIGN 4.3).
func (f Facts) Remaining(s Session) time.Duration {
	if !f.Alive(s) {
		return 0
	}
	return min(s.ExpiresAt.Sub(f.Now), s.TTL)
}

// Gone reports whether s has expired: its waiting requests are not granted.
func (f Facts) Gone(s Session) bool {
	return f.isSessionPauseOver(s, 0) && !f.isDeadlinePending(s.ExpiresAt, f.maxDeadlineAhead(s))
}

// Passed reports whether a deadline that belongs to s has passed. During an expiry pause none has.
func (f Facts) Passed(s Session, at time.Time) bool {
	return f.isExpiryPauseOver(s.TTL, 0) && !at.After(f.Now)
}

// Stamp returns Now, truncated to the precision that every store keeps.
func (f Facts) Stamp() time.Time { return f.Now.Truncate(time.Microsecond) }

// Silent reports whether the process behind s can no longer act, for decisions on
// what it had begun.
func (f Facts) Silent(s Session) bool { return f.isSessionSilent(s, f.LockDelay) }

// isSessionSilent reports whether the process behind s can no longer act. Either it has closed the
// session, or its ttl and the lock delay have passed and no expiry pause holds.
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
