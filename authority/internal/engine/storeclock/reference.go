package storeclock

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// referenceLifetime is how long a Reference holds against clocks that have left it. A step can also
// be the correction of a clock that was wrong before.
const referenceLifetime = 24 * time.Hour

// Reference is a clock that cannot be set: the last time on which the store and the replica's wall
// clock agreed, continued by boottime. It shows a step of both, as when they share a machine. It is a
// value, and the zero value has seen no agreement.
type Reference struct {
	wall time.Time
	at   boottime.Instant
}

// Observe takes the store's clock and the replica's wall clock at one boottime.
func (r Reference) Observe(store, wall time.Time, at boottime.Instant) Reference {
	if !doAgree(store, wall) {
		return r
	}
	if r.isValid(at) && !doAgree(r.now(at), wall) {
		return r
	}
	return Reference{wall: wall, at: at}
}

// Doubt returns by how much the store's clock may be wrong, if the replica's wall clock or the
// reference is right.
func (r Reference) Doubt(store, wall time.Time, at boottime.Instant) reservation.ClockDoubt {
	others := []time.Time{wall}
	if r.isValid(at) {
		others = append(others, r.now(at))
	}
	var doubt reservation.ClockDoubt
	for _, other := range others {
		if doAgree(store, other) {
			continue
		}
		lead := difference(store, other).Truncate(time.Microsecond)
		doubt.Ahead = max(doubt.Ahead, lead)
		doubt.Behind = max(doubt.Behind, -lead)
	}
	return doubt
}

func (r Reference) isValid(at boottime.Instant) bool {
	return !r.wall.IsZero() && at.Sub(r.at) < referenceLifetime
}

func (r Reference) now(at boottime.Instant) time.Time { return r.wall.Add(at.Sub(r.at)) }

func doAgree(a, b time.Time) bool { return difference(a, b).Abs() <= reservation.ClockTolerance }

// difference returns a less b. It ignores Go's monotonic readings, which would hide a step.
func difference(a, b time.Time) time.Duration { return a.Round(0).Sub(b) }
