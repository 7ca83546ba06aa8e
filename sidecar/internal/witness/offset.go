package witness

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

const (
	// tolerance is how far the hardware clock may gain without an alarm. The clock shows whole seconds, so two
	// readings can differ by a second without a pause, and a pause can be a second longer than it seems.
	tolerance = 1100 * time.Millisecond
	// slowestReading keeps the error of a reading within the rest of the tolerance.
	slowestReading = 50 * time.Millisecond
	// The hardware clock may gain one part in gainDrift without an alarm, and lose one part in lossDrift without
	// hiding a pause.
	gainDrift = 100
	lossDrift = 1000
	// longestPause limits what one alarm reports. A broken clock can show any year.
	longestPause = 24 * time.Hour
)

// reading is what the hardware clock showed at some time between two instants.
type reading struct {
	seconds      int64
	began, ended boottime.Instant
}

// isPrecise reports whether the reading can rule out a pause.
func (r reading) isPrecise() bool { return r.ended.Sub(r.began) <= slowestReading }

// offset is what is known of how far the hardware clock is ahead of boottime. The zero value knows nothing.
type offset struct {
	// The offset lay between floor and ceiling at the last reading, unless there were short pauses. These raise
	// neither bound, so they add up.
	floor, ceiling time.Duration
	readAt         boottime.Instant
}

// detectPause takes a reading. If it cannot rule out a pause, it returns how long that was at most, and else zero.
func (o *offset) detectPause(r reading) (missed time.Duration) {
	if !r.isPrecise() {
		return 0
	}
	shown := time.Duration(r.seconds) * time.Second
	seen := offset{floor: shown - time.Duration(r.ended), ceiling: shown + time.Second - time.Duration(r.began), readAt: r.ended}
	if o.readAt == 0 {
		*o = seen
		return longestPause // nothing is known of the time before
	}
	age := r.ended.Sub(o.readAt)
	floor := o.floor - age/lossDrift
	ceiling := o.ceiling + age/gainDrift
	switch {
	case seen.floor-floor > tolerance:
		*o = seen
		return min(seen.floor-floor, longestPause) + slowestReading + time.Second
	case seen.ceiling < floor: // the clock was set back
		*o = seen
	default:
		o.ceiling = min(ceiling, seen.ceiling)
		o.floor = min(max(floor, seen.floor), o.ceiling)
		o.readAt = seen.readAt
	}
	return 0
}
