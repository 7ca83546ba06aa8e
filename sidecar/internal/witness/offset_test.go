package witness

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
)

const poll = 100 * time.Millisecond

// guest has a boottime that stands still in a pause, and a hardware clock that does not.
type guest struct {
	*rand.Rand
	offset         offset
	boot, hardware time.Duration
}

// newGuest has made the first reading, at any phase of the hardware clock.
func newGuest(seed uint64) *guest {
	g := &guest{Rand: rand.New(rand.NewPCG(seed, 0)), boot: time.Hour}
	g.hardware = 500_000*time.Hour + g.upTo(time.Second)
	g.read()
	return g
}

func (g *guest) upTo(d time.Duration) time.Duration { return time.Duration(g.Int64N(int64(d))) }

func (g *guest) run(d time.Duration) {
	g.boot += d
	g.hardware += d
}

// readFor samples the clock at any instant of a reading that takes d.
func (g *guest) readFor(d time.Duration) (missed time.Duration) {
	r := reading{began: boottime.Instant(g.boot)}
	before := g.upTo(d)
	g.run(before)
	r.seconds = int64(g.hardware / time.Second)
	g.run(d - before)
	r.ended = boottime.Instant(g.boot)
	return g.offset.detectPause(r)
}

func (g *guest) read() time.Duration { return g.readFor(1 + g.upTo(slowestReading)) }

// countAlarms reads regularly for d. The hardware clock gains so much at each reading.
func (g *guest) countAlarms(d, gain time.Duration) (alarms int) {
	for end := g.boot + d; g.boot < end; {
		g.run(poll)
		g.hardware += gain
		if g.read() > 0 {
			alarms++
		}
	}
	return alarms
}

func TestOffset_FindsEveryLongPauseAtOnce(t *testing.T) {
	t.Parallel()
	before := map[string]func(*guest){
		"the first reading": func(*guest) {},
		"regular readings":  func(g *guest) { g.countAlarms(g.upTo(5*time.Second), 0) },
		"an idle time":      func(g *guest) { g.run(g.upTo(time.Hour)) },
		"a short pause":     func(g *guest) { g.hardware += g.upTo(2 * time.Second); g.countAlarms(g.upTo(time.Second), 0) },
		"another pause":     func(g *guest) { g.hardware += time.Minute; g.read() },
		"a clock set back":  func(g *guest) { g.hardware -= 2*time.Second + g.upTo(time.Hour); g.read() },
		"a slow clock":      func(g *guest) { g.countAlarms(time.Minute, -poll/lossDrift) },
	}
	for name, prepare := range before {
		t.Run("after "+name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(2000) {
				g := newGuest(seed)
				prepare(g)
				pause := 2200*time.Millisecond + g.upTo(time.Duration(1+seed%2*1e10))
				g.hardware += pause
				require.GreaterOrEqual(t, g.read(), pause, "seed %d", seed)
				require.Zero(t, g.countAlarms(3*time.Second, 0), "seed %d: one pause, two alarms", seed)
			}
		})
	}
}

func TestOffset_RaisesNoAlarmWithoutCause(t *testing.T) {
	t.Parallel()
	events := map[string]func(*guest) time.Duration{
		"a pause of 0.8 s":   func(g *guest) time.Duration { g.hardware += 800 * time.Millisecond; return g.read() },
		"a clock set back":   func(g *guest) time.Duration { g.hardware -= g.upTo(time.Hour); return g.read() },
		"a minute of idling": func(g *guest) time.Duration { g.run(time.Minute); return g.read() },
		"a slow reading":     func(g *guest) time.Duration { return g.readFor(g.upTo(5 * time.Second)) },
		"a slow reading of a clock set back": func(g *guest) time.Duration {
			g.hardware -= time.Hour
			return g.readFor(time.Second)
		},
	}
	for name, event := range events {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(500) {
				g := newGuest(seed)
				require.Zero(t, g.countAlarms(10*time.Second, 0), "seed %d", seed)
				require.Zero(t, event(g), "seed %d", seed)
				require.Zero(t, g.countAlarms(5*time.Second, 0), "seed %d", seed)
			}
		})
	}
}

func TestOffset_AddsShortPausesUpAndIgnoresDrift(t *testing.T) {
	t.Parallel()
	require.Zero(t, newGuest(1).countAlarms(time.Hour, poll/gainDrift), "1 % fast")
	require.Zero(t, newGuest(1).countAlarms(time.Hour, -poll/10), "10 % slow")
	require.NotZero(t, newGuest(1).countAlarms(2*time.Second, 300*time.Millisecond), "a pause of 0.3 s before each reading")
}

// An idle sidecar reads nothing, and the clocks drift meanwhile.
func TestOffset_CannotRuleOutAPauseAfterALongTime(t *testing.T) {
	t.Parallel()
	g := newGuest(1)
	g.run(time.Hour)
	require.NotZero(t, g.read())
}
