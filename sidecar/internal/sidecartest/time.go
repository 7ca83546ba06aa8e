package sidecartest

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Stall is longer than a frozen machine delays a process. Whatever a test needs to happen between two
// real deadlines gets this much time.
const Stall = 7 * time.Second

// Lasting is a budget that outlasts every test, so a lease that ends has not expired.
func Lasting() lease.Budget {
	b := lease.DefaultBudget()
	b.TTL, b.UncertainAfter, b.LockDelay = 10*time.Minute, 5*time.Minute, 3*time.Minute
	return b
}

// LostAfter is a budget for BeginOutage. Until then a hold is as safe as under Lasting. Its command gets
// TERM untilTerm after the outage has begun, and the hard deadline is killGrace later.
func LostAfter(untilTerm, killGrace time.Duration) lease.Budget {
	return newBudget(Lasting().UncertainAfter, untilTerm, killGrace)
}

// Brief is LostAfter for a caller that counts on its own clock, because it or the sidecar is stopped.
// A hold is uncertain after Stall of real time.
func Brief(untilTerm, killGrace time.Duration) lease.Budget {
	const interval = 100 * time.Millisecond
	b := newBudget(Stall, untilTerm, killGrace)
	b.Interval = interval
	return b
}

func newBudget(uncertainAfter, untilTerm, killGrace time.Duration) lease.Budget {
	b := lease.DefaultBudget()
	b.UncertainAfter = uncertainAfter
	b.KillGrace = killGrace
	b.TTL = uncertainAfter + untilTerm + killGrace + b.Margin
	b.LockDelay = b.TTL / 4
	return b
}

// BeginOutage silences the authority, and skips the time until the holds are uncertain. Their callers then
// get the deadlines that are left.
func (s *Sidecar) BeginOutage() {
	s.t.Helper()
	s.Authority.SetSilent(true)
	s.skipTo(func(t ownership.Term) boottime.Instant { return t.UncertainAt })
}

// SkipToDeadline silences the authority, and skips the time until the hard deadline of the holds has passed.
func (s *Sidecar) SkipToDeadline() {
	s.t.Helper()
	s.Authority.SetSilent(true)
	s.skipTo(func(t ownership.Term) boottime.Instant { return t.Deadline })
}

// skipTo returns when the keeper has seen an instant of its first hold pass. A response that was on its
// way can move that instant once more.
func (s *Sidecar) skipTo(instantOf func(ownership.Term) boottime.Instant) {
	s.t.Helper()
	for {
		held, err := s.Keeper.Holds(context.Background())
		require.NoError(s.t, err)
		if len(held) == 0 {
			return
		}
		left := instantOf(held[0].Term).Sub(s.Clock.Boot())
		if left < 0 {
			return
		}
		s.Clock.skip(left + time.Millisecond)
	}
}

// PassTime skips at least d, one heartbeat at a time, so that the holds stay confirmed.
func (s *Sidecar) PassTime(d time.Duration) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	a := s.Authority
	for end := s.Clock.Boot().Add(d); s.Clock.Boot().Before(end); {
		before := a.Heartbeats()
		s.Clock.skip(s.opts.Budget.Interval)
		require.NoError(s.t, a.await(ctx, func() bool { return a.heartbeats > before }), "the sidecar sends no heartbeat")
	}
}

// Clock is the clock of the machine, ahead by the time that a test has skipped. All its readings move
// together, so the sidecar sees neither a sleep nor a step.
type Clock struct {
	skipped atomic.Int64 // a time.Duration

	mu     sync.Mutex
	timers map[*timer]time.Duration // not stopped, with the monotonic time at which each is due
}

var _ clock.Clock = (*Clock)(nil)

func newClock() *Clock { return &Clock{timers: map[*timer]time.Duration{}} }

func (c *Clock) ahead() time.Duration { return time.Duration(c.skipped.Load()) }

func (c *Clock) Now() time.Time { return clock.System().Now().Add(c.ahead()) }

func (c *Clock) Boot() boottime.Instant { return clock.System().Boot().Add(c.ahead()) }

func (c *Clock) Mono() time.Duration { return clock.System().Mono() + c.ahead() }

func (c *Clock) NewTimer(d time.Duration) clock.Timer {
	t := &timer{clock: c, system: time.NewTimer(d)}
	t.Reset(d)
	return t
}

func (c *Clock) skip(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped.Add(int64(d))
	for t, due := range c.timers {
		if isPending := t.system.Stop(); isPending {
			t.system.Reset(due - c.Mono())
		}
	}
}

type timer struct {
	clock  *Clock
	system *time.Timer
}

func (t *timer) C() <-chan time.Time { return t.system.C }

func (t *timer) Reset(d time.Duration) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	t.clock.timers[t] = t.clock.Mono() + d
	t.system.Reset(d)
}

func (t *timer) Stop() {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	delete(t.clock.timers, t)
	t.system.Stop()
}

// StartStopwatch returns a function that says for how long this process has run since. A time in which
// the machine was frozen counts as one tick, so a bound on the result holds there too.
func StartStopwatch(t T) (elapsed func() time.Duration) {
	const tick = 10 * time.Millisecond
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	var ticks atomic.Int64
	go func() {
		ticker := time.NewTicker(tick) // it drops the ticks that nobody reads
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				ticks.Add(1)
			case <-ctx.Done():
				return
			}
		}
	}()
	return func() time.Duration { return time.Duration(ticks.Load()) * tick }
}
