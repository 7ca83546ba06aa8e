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

	Domains *domain.Map // of the version that was read with Generation; nil: the authority owns every scope
	Out     bool        // the site may have been down, and this replica grants nothing (S4)
}

// Pause is the state of this replica's time pause (DESIGN 4.2).
type Pause struct {
	Elapsed time.Duration // boottime of the replica since the last pause began
	Whole   bool          // the history was cut: the longest ttl counts for everybody
	Cut     time.Duration // boottime since it was; a pause that began later does not prolong that
	Longest time.Duration // ttl of any session, stored or forgotten: MaxTTL may have been longer when it was opened
}

// NoPause is a pause that ended long ago.
func NoPause() Pause { return Pause{Elapsed: math.MaxInt64} }

// timeDecides reports whether the passing of time may end or start anything of
// a session with this ttl.
func (f Facts) timeDecides(ttl, lockDelay time.Duration) bool {
	return f.pauseLeft(ttl, lockDelay) == 0
}

// pauseLeft is how long the time pause still holds for a session with this
// ttl.
func (f Facts) pauseLeft(ttl, lockDelay time.Duration) time.Duration {
	return max(ttl+lockDelay-f.Pause.Elapsed, f.cutLeft(ttl, lockDelay), 0)
}

// cutLeft is how long a holder that a cut of history made the store forget may
// still act, if it had this ttl, any that is allowed today, or that of a stored session.
func (f Facts) cutLeft(ttl, lockDelay time.Duration) time.Duration {
	if !f.Pause.Whole {
		return 0
	}
	return max(max(ttl, f.MaxTTL, f.Pause.Longest)+lockDelay-f.Pause.Cut, 0)
}

// Forgotten is how long a process that a cut of history made the store forget may still
// count on what it was told; 0: there was no cut, or all of that is over.
func (f Facts) Forgotten() time.Duration { return f.cutLeft(0, f.LockDelay) }

// delay is the lock delay that holds for a scope. Sidecars build their budget
// on the authority's, so no policy goes below it.
func (f Facts) delay(p Policy) time.Duration { return max(p.LockDelay, f.LockDelay) }

// delayOf is the lock delay that holds for s as such. A replica may have another one than the
// replica that the sidecar of s asked.
func (f Facts) delayOf(s Session) time.Duration { return max(f.LockDelay, s.LockDelay) }

// span is the longest time ahead that a deadline of s can lie. A session may
// have been opened under a longer MaxTTL than today's. The lock delay is added
// because a step of the clock by less than a quarter of it begins no pause:
// without it, a step back by a moment would end the session of a live process.
func (f Facts) span(s Session) time.Duration { return max(f.MaxTTL, s.TTL) + f.LockDelay }

// pending reports whether a deadline, set at most span ahead, lies in the
// future. One further ahead than span was set by a clock since stepped back.
func (f Facts) pending(deadline time.Time, span time.Duration) bool {
	left := deadline.Sub(f.Now)
	return left > 0 && left <= span
}

// Alive reports whether s may act: 0 < expires_at - now <= max ttl plus what
// the clock may have been stepped back unnoticed, and nobody ended it
// (DESIGN 3, Session 2).
func (f Facts) Alive(s Session) bool {
	return s.End == SessionOpen && f.pending(s.ExpiresAt, f.span(s))
}

// Remaining is how long the authority will still count s as alive; zero when
// it is not. It is what answers carry, never a deadline (DESIGN 4.3).
func (f Facts) Remaining(s Session) time.Duration {
	if !f.Alive(s) {
		return 0
	}
	return min(s.ExpiresAt.Sub(f.Now), s.TTL)
}

// Gone reports whether s is over by time: what waits for it is not granted.
func (f Facts) Gone(s Session) bool {
	return f.timeDecides(s.TTL, 0) && !f.pending(s.ExpiresAt, f.span(s))
}

// Passed reports whether a time of what belongs to s has come. During a time
// pause nothing does.
func (f Facts) Passed(s Session, at time.Time) bool {
	return f.timeDecides(s.TTL, 0) && !at.After(f.Now)
}

// Stamp is Now, as exact as every store keeps it.
func (f Facts) Stamp() time.Time { return f.Now.Truncate(time.Microsecond) }

// Silent reports whether the process behind s can no longer act, for decisions on
// what it had begun.
func (f Facts) Silent(s Session) bool { return f.silent(s, f.LockDelay) }

// silent reports whether the process behind s can no longer act: it closed
// itself, or its time and the lock delay have passed and time may decide.
func (f Facts) silent(s Session, lockDelay time.Duration) bool {
	if s.End == SessionClosed {
		return true
	}
	lockDelay = max(lockDelay, s.LockDelay)
	return f.timeDecides(s.TTL, lockDelay) && !f.pending(s.ExpiresAt.Add(lockDelay), f.span(s)+lockDelay)
}
