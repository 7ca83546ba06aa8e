package reservation

import "time"

// ClockTolerance is the largest difference at which two clocks agree. The store's clock can be wrong by so
// much without any doubt (DESIGN 4.2).
const ClockTolerance = 5 * time.Second

// ClockDoubt says by how much the clock that the caller reads may be wrong. The zero value trusts it.
//
// A reservation is in force if any time within the doubt says so. Its stored state cannot be taken
// back, so it changes only when every such time says so (DESIGN 4.2).
type ClockDoubt struct {
	Ahead  time.Duration // the true time may be this much earlier
	Behind time.Duration // or this much later
}

// Earliest returns the time that has certainly come when the clock shows now.
func (d ClockDoubt) Earliest(now time.Time) time.Time { return now.Add(-d.Ahead) }

// Latest returns the time that may have come when the clock shows now.
func (d ClockDoubt) Latest(now time.Time) time.Time { return now.Add(d.Behind) }

// Exists reports whether the clock may be wrong.
func (d ClockDoubt) Exists() bool { return d != ClockDoubt{} }

// TimeFor returns the time by which to decide about r. That is now, unless r is in force at
// another time that may be the true one.
func (c Calendar) TimeFor(r Reservation, now time.Time) time.Time {
	mayNotHaveEnded := c.Paused || !r.hasExpired(c.Doubt.Earliest(now))
	if r.hasExpired(now) && mayNotHaveEnded {
		return r.ExpiresAt.Add(-time.Microsecond) // the finest step that every store keeps
	}
	mayHaveStarted := !c.Doubt.Latest(now).Before(r.StartsAt)
	if now.Before(r.StartsAt) && mayHaveStarted {
		return r.StartsAt
	}
	return now
}

// InEffect returns r in the state that counts for a decision.
func (c Calendar) InEffect(r Reservation, now time.Time) Reservation {
	return r.At(c.TimeFor(r, now))
}

// ToStore returns r in the state that it has certainly reached.
func (c Calendar) ToStore(r Reservation, now time.Time) Reservation {
	withoutDoubt := Calendar{Paused: c.Paused}
	return withoutDoubt.InEffect(r, c.Doubt.Earliest(now))
}
