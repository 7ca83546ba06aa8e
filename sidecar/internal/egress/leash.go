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

// Leash ends connections to providers together with their hold.
type Leash struct {
	Gate  *gate.Gate
	Clock clock.Clock
	// Switch kills this process if it is paused beyond the deadline. If it is nil, the
	// kernel continues to send what a paused process has written.
	Switch *watchdog.Switch
}

// Tie is one connection on a leash.
type Tie struct {
	clock clock.Clock
	uncut func()
	stop  func() // the cut at the deadline

	mu      sync.Mutex
	unwatch func() // nil when the kernel watches no more
	unlook  func() // ends the looks of Written; or nil
}

// Tie calls cut when the hold of permit is lost, or at its hard deadline, whichever
// notices first. Before anything is written the kernel knows when it has to end the
// connection itself.
func (l Leash) Tie(permit gate.Permit, cut func()) *Tie {
	t := &Tie{clock: l.Clock, unwatch: l.Switch.Watch(permit.Key(), func() boottime.Instant { return permit.Term().Deadline })}
	all := func() {
		cut()
		t.endWatch()
	}
	t.uncut, t.stop = l.Gate.OnCut(permit.Key(), all), CutAtDeadline(l.Clock, permit, all)
	return t
}

func (t *Tie) endWatch() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unwatch != nil {
		t.unwatch()
		t.unwatch = nil
	}
}

// secondLook is the first pause of Written. Most short calls have ended by then.
const secondLook = 10 * time.Millisecond

// Written ends the watch when the provider has acknowledged all data. A paused process can send
// nothing more then, and need not be killed. Written does not block.
func (t *Tie) Written(c syscall.Conn) {
	pause := secondLook / 2
	look := func() time.Duration {
		switch left, err := queued(c); {
		case err != nil:
			return 0
		case left == 0:
			t.endWatch()
			return 0
		}
		pause = min(2*pause, longestLook)
		return pause
	}
	if look() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unwatch != nil {
		t.unlook = clock.Repeat(t.clock, pause, look)
	}
}

// Untie lets the connection go.
func (t *Tie) Untie() {
	t.uncut()
	t.stop()
	t.endWatch()
	if t.unlook != nil { // nobody sets it after the end of the watch
		t.unlook()
	}
}
