package egress

import (
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
)

// DeadlineGuard ends connections to providers together with their hold.
type DeadlineGuard struct {
	Gate  *gate.Gate
	Clock clock.Clock
	// Watchdog kills this process if it is paused beyond the deadline. If it is nil, the
	// kernel continues to send what a paused process has written.
	Watchdog *watchdog.Watchdog
}

// GuardedConn is one connection under a DeadlineGuard.
type GuardedConn struct {
	clock   clock.Clock
	stop    func()                       // cancels the cut
	written atomic.Pointer[syscall.Conn] // nil until the whole request is written
	wasCut  atomic.Bool
	cutting sync.Once

	mu          sync.Mutex
	unwatch     func() // nil once the watchdog is disarmed
	stopPolling func() // ends the polls of UnwatchWhenAcked; or nil
}

// Guard calls cut when a lease of permit is lost or reaches its hard deadline, whichever comes
// first. A request that has left in full may keep its response. Guard arms the watchdog before anything is
// written.
func (l DeadlineGuard) Guard(permit *Permit, cut func()) *GuardedConn {
	t := &GuardedConn{clock: l.Clock}
	t.unwatch = permit.WatchLeases(func(lease gate.Permit) func() {
		return l.Watchdog.Watch(lease.Key(), func() boottime.Instant { return lease.Term().Deadline })
	})
	cutOnce := func() {
		t.cutting.Do(func() {
			t.wasCut.Store(true)
			cut()
			t.disarmWatchdog()
		})
	}
	t.stop = permit.WatchLeases(func(lease gate.Permit) func() {
		return CutWithHold(l.Gate, l.Clock, lease, func() bool { return t.KeepsResponse(lease) }, cutOnce)
	})
	return t
}

// KeepsResponse reports whether the connection outlasts the suspension of a lease. Nothing more can leave then:
// the provider has acknowledged the whole request.
func (t *GuardedConn) KeepsResponse(lease gate.Permit) bool {
	c := t.written.Load()
	return c != nil && lease.KeepsResponse() && !HasUnackedBytes(*c)
}

// WasCut reports whether the guard has ended the connection. Its hold may have resumed since.
func (t *GuardedConn) WasCut() bool { return t.wasCut.Load() }

func (t *GuardedConn) disarmWatchdog() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unwatch != nil {
		t.unwatch()
		t.unwatch = nil
	}
}

// firstAckPollInterval is the first pause of UnwatchWhenAcked. Most short calls have ended by then.
const firstAckPollInterval = 10 * time.Millisecond

// UnwatchWhenAcked notes that the whole request is written, and ends the watch when the provider has
// acknowledged it. A paused process can send nothing more then, and need not be killed. It does not block.
func (t *GuardedConn) UnwatchWhenAcked(c syscall.Conn) {
	t.written.Store(&c)
	var pauses backoff.BackOff // most calls need none
	poll := func() time.Duration {
		switch left, err := unackedBytes(c); {
		case err != nil:
			return 0
		case left == 0:
			t.disarmWatchdog()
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
	if t.unwatch != nil {
		t.stopPolling = clock.Repeat(t.clock, pause, poll)
	}
}

// Release stops guarding the connection.
func (t *GuardedConn) Release() {
	t.stop()
	t.disarmWatchdog()
	if t.stopPolling != nil { // nobody sets it after the end of the watch
		t.stopPolling()
	}
}
