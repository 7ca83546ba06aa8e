package egress

import (
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

// CutAtDeadline calls cut at the hard deadline, unless stop is called first. It reads boottime
// itself, because the keeper, which normally cuts, may be stuck while the kernel continues to send
// (I5, FC-21). cut must not call stop.
func CutAtDeadline(c clock.Clock, permit gate.Permit, cut func()) (stop func()) {
	// Never 0, which would end the timer: a hold without a deadline is checked again.
	left := func() time.Duration { return max(permit.Term().Deadline.Sub(c.Boot()), time.Millisecond) }
	return clock.Repeat(c, left(), func() time.Duration {
		if permit.CheckRunning() == nil {
			return left() // it was renewed meanwhile
		}
		cut()
		return 0
	})
}
