package egress

import (
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

// exemptionInterval is how often CutWithHold asks again whether something may outlast a suspension.
const exemptionInterval = time.Second

// CutWithHold calls cut once, when the hold of permit is lost or reaches its hard deadline, unless stop is
// called first. Only a loss counts for as long as mayOutlast returns true. Neither function may block, or
// call stop.
//
// It reads boottime itself, because the keeper, which normally cuts, may be stuck while the kernel continues
// to send (I5, FC-21).
func CutWithHold(g *gate.Gate, c clock.Clock, permit gate.Permit, mayOutlast func() bool, cut func()) (stop func()) {
	cut = sync.OnceFunc(cut)
	stopAtLoss := g.OnLoss(permit.Key(), cut)
	stopAtSuspension := g.OnCut(permit.Key(), func() {
		if !mayOutlast() {
			cut()
		}
	})
	// Never 0, which would end the timer: a hold without a deadline is checked again.
	left := func() time.Duration { return max(permit.Term().Deadline.Sub(c.Boot()), time.Millisecond) }
	stopTimer := clock.Repeat(c, left(), func() time.Duration {
		switch {
		case permit.CheckRunning() == nil:
			return left() // it was renewed meanwhile
		case mayOutlast():
			return exemptionInterval
		case permit.CheckRunning() == nil: // it has resumed just now, and a write has begun
			return left()
		}
		cut()
		return 0
	})
	return func() {
		stopAtLoss()
		stopAtSuspension()
		stopTimer()
	}
}
