package sidecartest

import (
	"context"
	"sync"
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
	b.TTL = 10 * time.Minute
	b.UncertainAfter = 5 * time.Minute
	b.LockDelay = 3 * time.Minute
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
	step := s.opts.Budget.Interval / 4 // with longer ones, the sidecar reports that it was paused
	s.skipTo(step, func(t ownership.Term) boottime.Instant { return t.UncertainAt })
}

// SkipToDeadline silences the authority, and skips the time until the hard deadline of the holds has passed.
// For the sidecar that is a pause of its machine.
func (s *Sidecar) SkipToDeadline() {
	s.t.Helper()
	s.Authority.SetSilent(true)
	s.skipTo(s.opts.Budget.TTL, func(t ownership.Term) boottime.Instant { return t.Deadline })
}

// skipTo returns when the keeper has seen an instant of its first hold pass. A response that was on its
// way can move that instant once more.
func (s *Sidecar) skipTo(maxStep time.Duration, instantOf func(ownership.Term) boottime.Instant) {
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
		s.Clock.skip(min(left+time.Millisecond, maxStep))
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

// Clock counts the time in which this process has run, and the time that a test has skipped. So a frozen
// machine lets no timeout of the sidecar pass. All its readings move together: the sidecar sees neither a
// sleep nor a step.
type Clock struct {
	startWall time.Time
	startBoot boottime.Instant

	mu       sync.Mutex
	elapsed  time.Duration
	lastRead time.Duration            // on the machine's monotonic clock
	timers   map[*timer]time.Duration // not stopped, with the value of elapsed at which each is due
}

// maxGap is the longest time between two readings that counts in full.
const maxGap = 500 * time.Millisecond

// startClock returns a Clock that shows the time of the machine, and runs until the test ends.
func startClock(t T) *Clock {
	system := clock.System()
	c := &Clock{startWall: system.Now(), startBoot: system.Boot(), lastRead: system.Mono(), timers: map[*timer]time.Duration{}}
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	go func() {
		for ctx.Err() == nil {
			<-time.After(maxGap / 5)
			c.Mono()
		}
	}()
	return c
}

func (c *Clock) Now() time.Time { return c.startWall.Add(c.Mono()) }

func (c *Clock) Boot() boottime.Instant { return c.startBoot.Add(c.Mono()) }

// Mono is the time since startClock.
func (c *Clock) Mono() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readLocked()
}

func (c *Clock) readLocked() time.Duration {
	now := clock.System().Mono()
	c.elapsed += min(now-c.lastRead, maxGap)
	c.lastRead = now
	return c.elapsed
}

func (c *Clock) NewTimer(d time.Duration) clock.Timer {
	t := &timer{clock: c, system: time.NewTimer(d)}
	t.Reset(d)
	return t
}

func (c *Clock) skip(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.elapsed += d
	for t, due := range c.timers {
		if isPending := t.system.Stop(); isPending {
			t.system.Reset(due - c.readLocked())
		}
	}
}

// effectClock has the wall clock of the machine, because callers name the time of a cancel by that.
type effectClock struct{ *Clock }

func (effectClock) Now() time.Time { return clock.System().Now() }

type timer struct {
	clock  *Clock
	system *time.Timer
}

func (t *timer) C() <-chan time.Time { return t.system.C }

func (t *timer) Reset(d time.Duration) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	t.clock.timers[t] = t.clock.readLocked() + d
	t.system.Reset(d)
}

func (t *timer) Stop() {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	delete(t.clock.timers, t)
	t.system.Stop()
}

// StartStopwatch returns a function that says for how long this process has run since. A bound on that
// holds on a machine that freezes too.
func StartStopwatch(t T) (elapsed func() time.Duration) { return startClock(t).Mono }

// PatientClock is the clock of the machine, for a test in which no timeout is meant to pass. It adds Stall
// to each timer, except to the short ones of polls.
func PatientClock() clock.Clock { return patientClock{clock.System()} }

type patientClock struct{ clock.Clock }

func (c patientClock) NewTimer(d time.Duration) clock.Timer {
	const shortestTimeout = 200 * time.Millisecond
	if d >= shortestTimeout {
		d += Stall
	}
	return c.Clock.NewTimer(d)
}

// ReportingClock is the system's clock. It sends to timers when one is made, unless that would block.
func ReportingClock(timers chan<- struct{}) clock.Clock {
	return reportingClock{clock.System(), timers}
}

type reportingClock struct {
	clock.Clock
	timers chan<- struct{}
}

func (c reportingClock) NewTimer(d time.Duration) clock.Timer {
	select {
	case c.timers <- struct{}{}:
	default:
	}
	return c.Clock.NewTimer(d)
}
