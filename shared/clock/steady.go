package clock

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

// The bounds of Steady.
const (
	steadyStep  = time.Minute    // less is no step: clocks get small corrections all the time
	steadyTrust = 24 * time.Hour // of boottime, after a step ahead
)

// Steady is the time for deleting what was kept long enough. A wall clock that was put
// ahead makes everything look old, and what is deleted then is missing when the clock is
// right again. So Steady follows a step ahead only after a day, and a step back at once.
// The first reading is trusted. The zero value is ready; it is not safe for concurrent use.
type Steady struct {
	read                      bool
	trustedOffset, lastOffset time.Duration    // wall clock less boottime
	stepped                   boottime.Instant // ahead, for the last time
}

// Now takes in a reading of the wall clock, and returns the time that counts.
func (s *Steady) Now(wall time.Time, boot boottime.Instant) time.Time {
	offset := time.Duration(wall.UnixNano()) - time.Duration(boot)
	if s.read && offset-s.lastOffset > steadyStep {
		s.stepped = boot
	}
	if !s.read || offset < s.trustedOffset || s.stepped == 0 || boot.Sub(s.stepped) >= steadyTrust {
		s.trustedOffset, s.stepped = offset, 0
	}
	s.read, s.lastOffset = true, offset
	return time.Unix(0, int64(s.trustedOffset)+int64(boot))
}
