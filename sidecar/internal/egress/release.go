package egress

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// quietTimeout is how long a release waits for a stream that goes on under another lease. One that is still busy
// then belongs to another part of the job.
const quietTimeout = 2 * time.Second

// Stream is a call without an end of its own, such as a raw connection.
type Stream struct {
	// HangUp asks it to end. It must not block.
	HangUp func()
	// IsAbandoned reports whether no part of the job uses it any more. It then ends with any of its leases. It
	// may be nil.
	IsAbandoned func() bool
	// IsIdle reports whether the provider has all that was written, and no end is due.
	IsIdle func() bool
	// AwaitGoodbye gives its client a moment to close, if the release of a lease would leave it unknown. It may be nil.
	AwaitGoodbye func(released gate.Permit)
	// Judge returns the outcome so far.
	Judge func(released gate.Permit) Verdict
}

// EndAtRelease hangs a stream up when its last lease is released. While the job has another lease that may use the
// provider, the stream goes on, and only its effect under the released lease ends. ctx ends with the stream.
func (l *RunningEffect) EndAtRelease(ctx context.Context, s Stream) (cancel func()) {
	call, _ := l.Permit.loadLeases()
	return l.Permit.WatchLeases(func(lease gate.Permit) func() {
		return call.Gate.OnRelease(lease.Key(), func() {
			isAbandoned := s.IsAbandoned != nil && s.IsAbandoned()
			if isAbandoned || !l.Permit.canOutlast(lease) {
				s.HangUp()
				return
			}
			go func() {
				if s.AwaitGoodbye != nil {
					s.AwaitGoodbye(lease)
				}
				l.awaitQuiet(ctx, s)
				if ctx.Err() == nil && !l.Permit.leaveLease(lease, s.Judge) {
					s.HangUp()
				}
			}()
		})
	})
}

// canOutlast reports whether a lease was released by its holder, and another one can carry the call.
func (p *Permit) canOutlast(lease gate.Permit) bool {
	released := lease.Term()
	call, leases := p.loadLeases()
	holds, _ := call.listHolds() // a loss stops the next write
	for _, own := range leases {
		holds = append(holds, own.Term())
	}
	return isReleased(released) && slices.ContainsFunc(holds, func(t ownership.Term) bool { return isOtherValidLease(t, released) })
}

func isOtherValidLease(t, released ownership.Term) bool {
	return t.State.IsHeld() && t.Lease != released.Lease
}

func (p *Permit) countWrites() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.writes
}

// awaitQuiet keeps a release from overtaking what the job has sent before it.
func (l *RunningEffect) awaitQuiet(ctx context.Context, s Stream) {
	timer := l.effects.Clock.NewTimer(delivery.IdleTime)
	defer timer.Stop()
	for range quietTimeout / delivery.IdleTime {
		before := l.Permit.countWrites()
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		wasHeldBack := l.Permit.AwaitHeartbeat(ctx)
		if !wasHeldBack && l.Permit.countWrites() == before && s.IsIdle() {
			return
		}
		timer.Reset(delivery.IdleTime)
	}
}

// leaveLease ends the call under one lease, with the outcome that judge returns. It returns false if the call has no
// other lease.
func (p *Permit) leaveLease(lease gate.Permit, judge func(gate.Permit) Verdict) bool {
	p.changing.Lock()
	defer p.changing.Unlock()
	if p.isDone || !slices.Contains(p.Leases(), lease) {
		return true
	}
	if !p.hasOtherLease(lease) {
		_ = p.addMissingLocked() // after a refusal it still has none
	}
	if !p.hasOtherLease(lease) {
		return false
	}
	if p.effect != nil {
		p.effect.endUnderLocked(lease, judge(lease))
		p.effect.AppendOutcome()
	}
	p.removeLeaseLocked(lease)
	return true
}

func (p *Permit) hasOtherLease(lease gate.Permit) bool {
	return slices.ContainsFunc(p.Leases(), func(other gate.Permit) bool { return isOtherValidLease(other.Term(), lease.Term()) })
}

// outlastReleasesLocked lets a slow request go on when the job releases a further lease. The release would cut it in
// the end. A request with one lease costs nothing here.
func (p *Permit) outlastReleasesLocked() {
	call, leases := p.loadLeases()
	if call.Request == nil || len(leases) < 2 || p.stopWatchingReleases != nil {
		return
	}
	p.stopWatchingReleases = p.WatchLeases(func(lease gate.Permit) func() {
		return call.Gate.OnRelease(lease.Key(), func() { go p.outlastRelease(call, lease) })
	})
}

// outlastRelease first waits for a quick response. The request stays with its first lease, and
// with each lease if the caller has left: it may be the work of the part of the job that has ended.
func (p *Permit) outlastRelease(call Call, lease gate.Permit) {
	_ = clock.Wait(call.Request, call.Clock, quietTimeout) // the context has the error
	hasCallerLeft := call.Request.Err() != nil
	isFurther := slices.Contains(p.Leases()[1:], lease)
	if hasCallerLeft || !isFurther {
		return
	}
	if isReleased(lease.Term()) && p.Term().State.IsHeld() {
		p.leaveLease(lease, JudgeAsSucceeded)
	}
}
