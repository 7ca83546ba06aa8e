package clienttest

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// machine is the clock of one machine, in the virtual time of the bubble. While the machine is
// frozen its clocks go on, and its timers wait.
type machine struct {
	booted time.Time

	mu     sync.Mutex
	frozen bool
	thawed sync.Cond
}

func newMachine() *machine {
	m := &machine{booted: time.Now().Add(-time.Hour)}
	m.thawed.L = &m.mu
	return m
}

func (m *machine) Now() time.Time         { return time.Now() }
func (m *machine) Mono() time.Duration    { return time.Since(m.booted) }
func (m *machine) Boot() boottime.Instant { return boottime.Instant(m.Mono()) }

func (m *machine) NewTimer(d time.Duration) clock.Timer {
	t := &timer{m: m, c: make(chan time.Time, 1)}
	t.Reset(d)
	return t
}

func (m *machine) setFrozen(frozen bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.frozen = frozen
	m.thawed.Broadcast()
}

// awaitThaw blocks while the machine is frozen.
func (m *machine) awaitThaw() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.frozen {
		m.thawed.Wait()
	}
}

// sleep waits for d. It returns false if ctx ends first.
func (m *machine) sleep(ctx context.Context, d time.Duration) bool {
	t := m.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C():
		return true
	case <-ctx.Done():
		return false
	}
}

type timer struct {
	m     *machine
	c     chan time.Time
	armed *time.Timer // under m.mu; nil: stopped
}

func (t *timer) C() <-chan time.Time { return t.c }

func (t *timer) Reset(d time.Duration) {
	t.Stop()
	t.m.mu.Lock()
	defer t.m.mu.Unlock()
	var armed *time.Timer
	armed = time.AfterFunc(d, func() {
		t.m.awaitThaw()
		t.m.mu.Lock()
		defer t.m.mu.Unlock()
		if t.armed == armed {
			t.c <- time.Now()
		}
	})
	t.armed = armed
}

func (t *timer) Stop() {
	t.m.mu.Lock()
	defer t.m.mu.Unlock()
	if t.armed != nil {
		t.armed.Stop()
		t.armed = nil
	}
	select {
	case <-t.c:
	default:
	}
}
