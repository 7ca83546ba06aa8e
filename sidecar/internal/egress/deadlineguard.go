package egress

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// DeadlineGuard ends connections to providers together with their hold.
type DeadlineGuard struct {
	Gate  *gate.Gate
	Clock clock.Clock
	// Watchdog kills this process if it is paused beyond the deadline. If it is nil, the
	// kernel continues to send what a paused process has written.
	Watchdog *watchdog.Watchdog
}

// GuardedConn is one connection under a DeadlineGuard. It has one rule for an outage (DESIGN 4.9): nothing goes to
// the provider while a lease is uncertain, and the connection stays open through the grace if MayOutlast says so.
//
// Each write and the EOF take these steps: AwaitCertainty, BeginWrite, a check of the permit, and EndWrite.
type GuardedConn struct {
	guard   DeadlineGuard
	permit  *Permit
	ctx     context.Context // ends AwaitCertainty
	stop    func()          // cancels the cut
	wasCut  atomic.Bool
	cutting sync.Once

	mu          sync.Mutex
	socket      syscall.Conn // of the last write; nil before, and for work without a connection
	hasSent     bool
	isWriting   bool
	isEnded     bool   // no write waits or begins any more
	stopWaiting func() // ends the present AwaitCertainty; or nil
	unwatch     func() // nil while the watchdog is disarmed
	isHeld      bool   // the watchdog is armed for the end of the grace, and not for the hard deadline
	stopPolling func() // ends the polls of UnwatchWhenAcked; or nil
}

// Guard calls cut when a lease of permit is lost, or reaches a hard deadline that the connection may not outlast.
// It arms the watchdog before anything is written.
func (l DeadlineGuard) Guard(ctx context.Context, permit *Permit, cut func()) *GuardedConn {
	t := &GuardedConn{guard: l, permit: permit, ctx: ctx}
	t.armWatchdogLocked() // nobody else has t yet
	cutOnce := func() {
		t.cutting.Do(func() {
			t.wasCut.Store(true)
			cut()
			t.EndWrites()
			t.disarmWatchdog()
		})
	}
	t.stop = permit.WatchLeases(func(lease gate.Permit) func() {
		return CutWithHold(l.Gate, l.Clock, lease, func() bool { return t.MayOutlast(lease) }, cutOnce)
	})
	return t
}

// AwaitCertainty blocks while a lease is uncertain. That gives the kernel the time until the hard deadline to
// deliver what it has. It fails if the connection has ended meanwhile.
func (t *GuardedConn) AwaitCertainty() error {
	for {
		leases := t.permit.Leases()
		i := slices.IndexFunc(leases, gate.Permit.IsUncertain)
		if i < 0 {
			return nil
		}
		if !t.awaitLease(leases[i]) {
			return net.ErrClosed
		}
	}
}

func (t *GuardedConn) awaitLease(lease gate.Permit) (isOpen bool) {
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	t.mu.Lock()
	t.stopWaiting = cancel
	isEnded := t.isEnded
	t.mu.Unlock()
	if isEnded {
		return false
	}
	lease.AwaitCertainty(ctx)
	return ctx.Err() == nil
}

// BeginWrite arms the watchdog again after an outage. Call it before the check that decides.
func (t *GuardedConn) BeginWrite(socket syscall.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.socket = socket
	t.hasSent = true
	t.isWriting = true
	if paced, ok := socket.(*PacedSocket); ok {
		paced.guard.Store(t)
	}
	if (t.unwatch == nil || t.isHeld) && !t.isEnded {
		t.armWatchdogLocked()
	}
}

// EndWrite follows BeginWrite.
func (t *GuardedConn) EndWrite() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isWriting = false
	if paced, ok := t.socket.(*PacedSocket); ok {
		paced.guard.Store(nil)
	}
}

// MarkSent is for work that goes on without a connection, such as a container.
func (t *GuardedConn) MarkSent() {
	t.BeginWrite(nil)
	t.EndWrite()
}

// EndWrites makes AwaitCertainty fail instead of waiting.
func (t *GuardedConn) EndWrites() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isEnded = true
	if t.stopWaiting != nil {
		t.stopWaiting()
	}
}

func (t *GuardedConn) hasEnded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isEnded
}

// MayOutlast reports whether the connection stays open while a lease is suspended. No byte can leave then, not even
// if this process is paused. So the watchdog only has to end the connection before a reset.
func (t *GuardedConn) MayOutlast(lease gate.Permit) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isWriting || !lease.IsInGrace() {
		return false
	}
	if t.hasSent && !t.permit.isHeldThroughOutage() {
		return false
	}
	if t.socket != nil && HasUnackedBytes(t.socket) {
		return false
	}
	t.relaxWatchdogLocked()
	return true
}

// relaxWatchdogLocked is for a connection from which no byte can leave.
func (t *GuardedConn) relaxWatchdogLocked() {
	precedesReset := func(lease gate.Permit) bool { return lease.Term().HeldUntil() != 0 }
	isInUse := t.hasSent && !t.isEnded
	switch {
	case !isInUse || !slices.ContainsFunc(t.permit.Leases(), precedesReset):
		t.disarmWatchdogLocked()
	case !t.isHeld:
		t.armWatchdogForGraceLocked()
	}
}

// WasCut reports whether the guard has ended the connection. Its hold may have resumed since.
func (t *GuardedConn) WasCut() bool { return t.wasCut.Load() }

func (t *GuardedConn) armWatchdogLocked() {
	t.replaceWatchLocked(func(lease gate.Permit) func() {
		return t.guard.Watchdog.Watch(lease.Key(), func() boottime.Instant { return lease.Term().Deadline })
	})
}

// graceOfHold names the end of a hold's grace for the watchdog.
type graceOfHold struct{ key ownership.Key }

func (t *GuardedConn) armWatchdogForGraceLocked() {
	t.replaceWatchLocked(func(lease gate.Permit) func() {
		return t.guard.Watchdog.Watch(graceOfHold{lease.Key()}, func() boottime.Instant { return lease.Term().HeldUntil() })
	})
	t.isHeld = true
}

// replaceWatchLocked begins the new watch first, so that the connection is never without one.
func (t *GuardedConn) replaceWatchLocked(watch func(gate.Permit) (stop func())) {
	unwatch := t.permit.WatchLeases(watch)
	t.disarmWatchdogLocked()
	t.unwatch = unwatch
}

func (t *GuardedConn) disarmWatchdog() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.disarmWatchdogLocked()
}

func (t *GuardedConn) disarmWatchdogLocked() {
	if t.unwatch != nil {
		t.unwatch()
		t.unwatch = nil
	}
	t.isHeld = false
}

// firstAckPollInterval is the first pause of UnwatchWhenAcked. Most short calls have ended by then.
const firstAckPollInterval = 10 * time.Millisecond

// UnwatchWhenAcked notes that the whole request is written, and ends the watch when the provider has
// acknowledged it. A paused process can send nothing more then, and is killed only before a reset. It does not block.
func (t *GuardedConn) UnwatchWhenAcked(c syscall.Conn) {
	var pauses backoff.BackOff // most calls need none
	poll := func() time.Duration {
		switch left, err := unackedBytes(c); {
		case err != nil:
			return 0
		case left == 0:
			t.mu.Lock()
			defer t.mu.Unlock()
			t.relaxWatchdogLocked()
			return 0
		}
		if pauses == nil {
			pauses = clock.NewBackoff(firstAckPollInterval, maxPollInterval, 0)
		}
		return pauses.NextBackOff()
	}
	pause := poll()
	if pause == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unwatch != nil && !t.isEnded {
		t.stopPolling = clock.Repeat(t.guard.Clock, pause, poll)
	}
}

// Release stops guarding the connection.
func (t *GuardedConn) Release() {
	t.stop()
	t.EndWrites()
	t.disarmWatchdog()
	if t.stopPolling != nil { // nobody sets it after the end of the watch
		t.stopPolling()
	}
}
