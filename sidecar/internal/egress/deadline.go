package egress

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

// CutAtDeadline calls cut at the hard deadline, unless ctx ends first. It reads boottime itself,
// because the keeper, which normally cuts, may be stuck while the kernel continues to send (I5,
// FC-21).
func CutAtDeadline(ctx context.Context, c clock.Clock, permit gate.Permit, cut func()) {
	// Never 0: what has no deadline must not keep the loop busy.
	left := func() time.Duration { return max(permit.Term().Deadline.Sub(c.Boot()), time.Millisecond) }
	timer := c.NewTimer(left())
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		if permit.CheckRunning() != nil {
			cut()
			return
		}
		timer.Reset(left()) // it was renewed meanwhile
	}
}
