package egress

import (
	"sync"
	"syscall"
	"time"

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
	clock       clock.Clock
	cancelOnCut func()
	stop        func() // cancels the cut at the deadline

	mu          sync.Mutex
	unwatch     func() // nil once the watchdog is disarmed
	stopPolling func() // ends the polls of UnwatchWhenAcked; or nil
}

// Guard calls cut when the hold of permit is lost or reaches its hard deadline, whichever comes
// first. It arms the watchdog before anything is written.
func (l DeadlineGuard) Guard(permit gate.Permit, cut func()) *GuardedConn {
	t := &GuardedConn{clock: l.Clock, unwatch: l.Watchdog.Watch(permit.Key(), func() boottime.Instant { return permit.Term().Deadline })}
	all := func() {
		cut()
		t.disarmWatchdog()
	}
	t.cancelOnCut, t.stop = l.Gate.OnCut(permit.Key(), all), CutAtDeadline(l.Clock, permit, all)
	return t
}

func (t *GuardedConn) disarmWatchdog() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unwatch != nil {
		t.unwatch()
		t.unwatch = nil
	}
}

// firstAckPollInterval is the first pause of Written. Most short calls have ended by then.
const firstAckPollInterval = 10 * time.Millisecond

// UnwatchWhenAcked ends the watch when the provider has acknowledged all data. A paused process can send
// nothing more then, and need not be killed. Written does not block.
func (t *GuardedConn) UnwatchWhenAcked(c syscall.Conn) {
	pause := firstAckPollInterval / 2
	poll := func() time.Duration {
		switch left, err := unackedBytes(c); {
		case err != nil:
			return 0
		case left == 0:
			t.disarmWatchdog()
			return 0
		}
		pause = min(2*pause, maxPollInterval)
		return pause
	}
	if poll() == 0 {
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
	t.cancelOnCut()
	t.stop()
	t.disarmWatchdog()
	if t.stopPolling != nil { // nobody sets it after the end of the watch
		t.stopPolling()
	}
}
