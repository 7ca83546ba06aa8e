package storeclock

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Cause says why an expiry pause began.
type Cause string

// The causes of an expiry pause (DESIGN 4.2).
const (
	NoCause  Cause = ""
	Start    Cause = "start"       // the first reading
	Stepped  Cause = "parted"      // the store's clock moved against boottime
	Stalled  Cause = "stalled"     // this replica could commit nothing for an interval, or a response was too late to rule out a step
	DataLoss Cause = "history-cut" // another identity, or a verified witness ahead of the store
)

// Config holds the bounds; all are above zero.
type Config struct {
	LockDelay time.Duration
	Interval  time.Duration // longest time without a commit
	MaxTTL    time.Duration // length of a whole pause, without the lock delay
}

// Reading is one reading of the store's clock, with the boottime before the request and after the
// response.
type Reading struct {
	Store    time.Time
	Asked    boottime.Instant
	Answered boottime.Instant
}

// Watch is what one replica knows about the store's clock. It is a value: each
// step returns the next Watch.
type Watch struct {
	cfg Config

	seen       bool
	startedAt  boottime.Instant // the first reading
	minOffset  time.Duration    // bounds of store clock minus boottime,
	maxOffset  time.Duration    // as nanoseconds since their origins
	committed  boottime.Instant
	read       boottime.Instant // the last reading
	smallSteps time.Duration    // what steps too small for a pause added up to

	// stalledAt and resumedAt are the last two commits that were more than an interval apart.
	stalledAt boottime.Instant
	resumedAt boottime.Instant

	pausedAt   boottime.Instant
	stepped    bool // the clock was stepped in this pause, or in one that it prolongs
	dataLost   bool
	dataLostAt boottime.Instant
	longest    time.Duration // ttl of a session that may be above MaxTTL
}

// New returns a Watch that has seen nothing.
func New(cfg Config) Watch { return Watch{cfg: cfg} }

// Observe compares a reading with what was known. When it returns a cause, an
// expiry pause began at the reading.
func (w Watch) Observe(r Reading) (Watch, Cause) {
	least, most := r.offsetBounds()
	if !w.seen {
		w.seen = true
		w.startedAt = r.Answered
		w.minOffset = least
		w.maxOffset = most
		w.committed = r.Answered
		w.read = r.Answered
		return w.beginPause(r.Answered), Start
	}
	gap := max(least-w.maxOffset, w.minOffset-most, 0) // between the known interval and the new one
	w = w.accumulateSmallSteps(gap, r.Answered)
	mayHideStep := w.mayHideStep(least)
	w.minOffset, w.maxOffset = intersectOrLatest(w.minOffset, w.maxOffset, least, most)
	switch {
	case w.smallSteps > w.cfg.LockDelay/4:
		w.smallSteps = 0
		w.stepped = true
		return w.beginPause(r.Answered), Stepped
	case mayHideStep, r.Answered.Sub(w.committed) > w.cfg.Interval:
		w.stepped = w.stepped && w.Remaining(r.Answered) > 0
		return w.beginPause(r.Answered), Stalled
	}
	return w, NoCause
}

// mayHideStep reports whether a reading is too vague to rule out a step that the lock delay does not
// cover. least is its lower bound. The rules decide by that bound, as if the clock was read just now.
func (w Watch) mayHideStep(least time.Duration) bool {
	back := w.maxOffset - least
	forward := least - w.minOffset
	return w.smallSteps+max(back, forward) > w.cfg.LockDelay*3/4
}

// accumulateSmallSteps adds up the steps that are each too small for a pause: a clock that is put
// forward a little every second would use up the lock delay unnoticed. The budget allows two clocks
// to slew apart by 8 % (DESIGN 4.6), so the sum decays at that rate.
func (w Watch) accumulateSmallSteps(gap time.Duration, at boottime.Instant) Watch {
	slew := max(at.Sub(w.read), 0) / 100 * 8
	w.smallSteps = max(w.smallSteps-slew, 0) + gap
	w.read = max(w.read, at)
	return w
}

// Committed notes that a write of this replica was acknowledged at that time.
func (w Watch) Committed(at boottime.Instant) Watch {
	w.stalledAt, w.resumedAt = w.FindLastStall(at)
	if w.committed.Before(at) {
		w.committed = at
	}
	return w
}

// FindLastStall returns when this replica last committed nothing for more than an interval, for display. The
// end is at while that lasts. Both are zero if it has never happened.
func (w Watch) FindLastStall(at boottime.Instant) (start, end boottime.Instant) {
	if w.seen && at.Sub(w.committed) > w.cfg.Interval {
		return w.committed, at
	}
	return w.stalledAt, w.resumedAt
}

// PauseForDataLoss begins a full pause: nothing of any session expires before the longest ttl has
// passed. A later pause does not move its end, because a holder that the store has lost has learned
// nothing since.
func (w Watch) PauseForDataLoss(at boottime.Instant) Watch {
	w.dataLost, w.dataLostAt = true, at
	return w.beginPause(at)
}

// PauseForFailover begins an expiry pause: the new timeline may lack the last heartbeats.
func (w Watch) PauseForFailover(at boottime.Instant) Watch { return w.beginPause(at) }

// PauseForStep begins an expiry pause for a step that another replica has seen.
func (w Watch) PauseForStep(at boottime.Instant) Watch {
	w.stepped = true
	return w.beginPause(at)
}

// WithSessionTTL records the longest ttl of any session, stored or lost. One that was opened under a
// longer MaxTTL lives on with its own.
func (w Watch) WithSessionTTL(longest time.Duration) Watch {
	w.longest = max(w.longest, longest)
	return w
}

// Pause is the state of the pause at that time, for the rules. Before the
// first reading nothing expires.
func (w Watch) Pause(at boottime.Instant) lease.Pause {
	if !w.seen {
		return lease.Pause{Whole: true}
	}
	pause := lease.Pause{Elapsed: max(at.Sub(w.pausedAt), 0), Whole: w.dataLost, SinceDataLoss: max(at.Sub(w.dataLostAt), 0), Longest: w.longest}
	pause.ReplicaStartedAt = w.Now(w.startedAt)
	return pause
}

// Remaining is how long the pause holds for the longest session; zero when it
// has ended.
func (w Watch) Remaining(at boottime.Instant) time.Duration {
	whole := w.cfg.MaxTTL + w.cfg.LockDelay
	if !w.seen {
		return whole
	}
	left := max(whole-at.Sub(w.pausedAt), 0)
	if w.dataLost {
		left = max(left, w.longest+w.cfg.LockDelay-at.Sub(w.dataLostAt))
	}
	return left
}

// Now estimates the store's clock at that time, for display; the zero time
// before the first reading.
func (w Watch) Now(at boottime.Instant) time.Time {
	if !w.seen {
		return time.Time{}
	}
	return time.Unix(0, int64(w.minOffset+(w.maxOffset-w.minOffset)/2)+int64(at)).UTC()
}

// IsTrusted reports whether the store's clock can be taken for the time of day during the pause: it
// was not stepped, and it agrees with wall, the replica's own clock at that boottime.
func (w Watch) IsTrusted(at boottime.Instant, wall time.Time) bool {
	ownOffset := time.Duration(wall.UnixNano()) - time.Duration(at)
	tolerance := w.cfg.LockDelay / 4
	agrees := ownOffset >= w.minOffset-tolerance && ownOffset <= w.maxOffset+tolerance
	return w.seen && !w.stepped && agrees
}

// SinceLastCommit is how long nothing was committed.
func (w Watch) SinceLastCommit(at boottime.Instant) time.Duration { return at.Sub(w.committed) }

// Uncertainty is the width of the interval in which the difference of the two clocks lies.
func (w Watch) Uncertainty() time.Duration { return w.maxOffset - w.minOffset }

func (w Watch) beginPause(at boottime.Instant) Watch {
	w.pausedAt = at
	return w
}

// offsetBounds returns the bounds of the clocks' difference.
func (r Reading) offsetBounds() (least, most time.Duration) {
	wall := time.Duration(r.Store.UnixNano())
	return wall - time.Duration(r.Answered), wall - time.Duration(r.Asked)
}

// intersectOrLatest returns the intersection of two intervals, or the new one if they are disjoint.
func intersectOrLatest(least, most, newLeast, newMost time.Duration) (time.Duration, time.Duration) {
	lo, hi := max(least, newLeast), min(most, newMost)
	if lo > hi {
		return newLeast, newMost
	}
	return lo, hi
}

// Earliest returns a time that the store's clock has reached, unless it was set back. It is zero
// when the next decision needs a reading, because that may begin a pause.
func (w Watch) Earliest(at boottime.Instant) time.Time {
	if !w.seen || at.Sub(w.committed) > w.cfg.Interval {
		return time.Time{}
	}
	return time.Unix(0, int64(w.minOffset)+int64(at)).UTC()
}

// EarliestWithoutStep returns a time that the store's clock has reached, unless the next reading shows
// a step back. It is zero before the first reading.
func (w Watch) EarliestWithoutStep(at boottime.Instant) time.Time {
	if !w.seen {
		return time.Time{}
	}
	return time.Unix(0, int64(w.minOffset-w.cfg.LockDelay/4)+int64(at)).UTC()
}
