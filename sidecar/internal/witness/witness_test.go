package witness_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/witness"
)

const quickReading = 200 * time.Microsecond

// machine has the virtual time of a bubble as its boottime.
type machine struct {
	clock.Clock
	*witness.Witness
	booted time.Time
	logs   *observer.ObservedLogs

	mu     sync.Mutex
	paused time.Duration
	takes  time.Duration // each reading
	err    error
	spent  time.Duration
	stalls []time.Duration // what the next readings take
}

func inMachine(t *testing.T, test func(*testing.T, *machine)) { inMachineWith(t, quickReading, test) }

// inMachineWith takes how long a reading takes, from the first one on.
func inMachineWith(t *testing.T, takes time.Duration, test func(*testing.T, *machine)) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		m := &machine{Clock: clock.System(), booted: time.Now().Add(-time.Hour), logs: logs, takes: takes}
		m.Witness = witness.New(m, m.readHardware, zap.New(core))
		pass(takes)
		m.hasAlarm() // the first good reading can rule nothing out
		test(t, m)
		pass(time.Hour) // for the last reading
	})
}

func pass(d time.Duration) { <-time.After(d) }

func (m *machine) Boot() boottime.Instant { return boottime.Instant(time.Since(m.booted)) }

// readHardware samples the clock at the beginning of the reading.
func (m *machine) readHardware() (int64, error) {
	m.mu.Lock()
	seconds := time.Now().Add(m.paused).Unix()
	takes, err := m.takes, m.err
	if len(m.stalls) > 0 {
		takes, m.stalls = m.stalls[0], m.stalls[1:]
	}
	m.spent += takes
	m.mu.Unlock()
	pass(takes)
	return seconds, err
}

func (m *machine) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *machine) pause() { m.change(func() { m.paused += time.Minute }) }

func (m *machine) hasAlarm() bool {
	select {
	case <-m.Alarms():
		return true
	default:
		return false
	}
}

// check does what the gate does for a write while no heartbeat comes.
func (m *machine) check() {
	if hasStalled := m.Compare(); hasStalled {
		for since := m.Boot(); !m.AwaitReading(since); {
		}
	}
}

// transfer checks as often as a large upload does. It returns how long the checks have waited.
func (m *machine) transfer(d time.Duration) (waited time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); pass(50 * time.Microsecond) {
		began := time.Now()
		m.check()
		waited += time.Since(began)
	}
	return waited
}

func TestCompare_ReusesAReadingOnlyAtTheLimit(t *testing.T) {
	t.Parallel()
	inMachine(t, func(t *testing.T, m *machine) {
		for range 10 {
			before := m.Missed()
			m.pause()
			m.Compare()
			require.GreaterOrEqual(t, m.Missed()-before, time.Minute)
			require.True(t, m.hasAlarm())
		}

		m.change(func() { m.takes = 500 * time.Microsecond })
		m.transfer(time.Second) // uses up the burst
		for range 20 {
			m.transfer(13 * time.Millisecond)
			m.pause()
			m.transfer(11 * time.Millisecond) // 10 ms, and the reading itself
			require.True(t, m.hasAlarm())
		}
		require.Equal(t, witness.Working, m.Condition())
	})
}

func TestCompare_TrustsNoReadingFromBeforeTheCall(t *testing.T) {
	t.Parallel()
	inMachine(t, func(t *testing.T, m *machine) {
		go m.Compare()
		synctest.Wait() // it has sampled the clock
		m.pause()
		m.Compare()
		require.True(t, m.hasAlarm())
	})
}

func TestCompare_TakesATenthOfTheTime(t *testing.T) {
	t.Parallel()
	const length = 20 * time.Second
	for takes, want := range map[time.Duration]witness.Condition{
		20 * time.Microsecond:  witness.Working,
		200 * time.Microsecond: witness.Working,
		time.Millisecond:       witness.Working,
		5 * time.Millisecond:   witness.Slow,
		40 * time.Millisecond:  witness.Slow,
		time.Second:            witness.Slow,
	} {
		t.Run(takes.String(), func(t *testing.T) {
			t.Parallel()
			inMachineWith(t, takes, func(t *testing.T, m *machine) {
				waited := m.transfer(length)
				overdraft := 250*time.Millisecond + 2*takes // once, however long the transfer is
				m.change(func() { require.Less(t, m.spent, length/10+overdraft) })
				require.Less(t, waited, length/10+overdraft)
				require.Equal(t, want, m.Condition())
				require.False(t, m.hasAlarm())
			})
		})
	}
}

func TestCompare_HardlySlowsATransferAndReadsEachTimeAfterIt(t *testing.T) {
	t.Parallel()
	inMachine(t, func(t *testing.T, m *machine) {
		const length = 10 * time.Second
		require.Less(t, m.transfer(length), length*3/100)

		for range 20 { // a write every 5 ms is within the share
			pass(5 * time.Millisecond)
			m.Compare()
		}
		for range 10 {
			pass(5 * time.Millisecond)
			m.pause()
			m.Compare()
			require.True(t, m.hasAlarm())
		}
	})
}

func TestCompare_HardlyWaitsForASlowClock(t *testing.T) {
	t.Parallel()
	for _, takes := range []time.Duration{8 * time.Millisecond, 29 * time.Millisecond, 70 * time.Millisecond, 3 * time.Second, time.Minute} {
		t.Run(takes.String(), func(t *testing.T) {
			t.Parallel()
			inMachineWith(t, takes, func(t *testing.T, m *machine) {
				for range 100 {
					var waited time.Duration
					for range 8 { // the checks of one write, with its disk in between
						began := time.Now()
						m.check()
						waited += time.Since(began)
						pass(5 * time.Millisecond)
					}
					require.Less(t, waited, 50*time.Millisecond)
				}
				require.Equal(t, witness.Slow, m.Condition())
				require.False(t, m.hasAlarm())

				m.change(func() { m.takes = time.Microsecond })
				pass(80 * time.Second)
				m.Compare()
				require.Equal(t, witness.Working, m.Condition())
			})
		})
	}
}

func TestCompare_MissesNoPauseAfterStalls(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		stalls []time.Duration
		idle   time.Duration // before each
	}{
		"one":               {stalls: []time.Duration{500 * ms}},
		"three short ones":  {stalls: []time.Duration{90 * ms, 90 * ms, 90 * ms}},
		"two in a row":      {stalls: []time.Duration{400 * ms, 400 * ms}},
		"fifty in a row":    {stalls: slices.Repeat([]time.Duration{time.Second}, 50)},
		"two, 50 s apart":   {stalls: []time.Duration{150 * ms, time.Second}, idle: 50 * time.Second},
		"two, 90 s apart":   {stalls: []time.Duration{400 * ms, 400 * ms}, idle: 90 * time.Second},
		"many brief stalls": {stalls: slices.Repeat([]time.Duration{20 * ms}, 200)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inMachine(t, func(t *testing.T, m *machine) {
				for _, stall := range tt.stalls {
					pass(tt.idle)
					m.change(func() { m.stalls = []time.Duration{stall} })
					m.Compare()
					require.Equal(t, witness.Working, m.Condition())
					pass(stall)
				}
				require.False(t, m.hasAlarm(), "a stall is no pause")
				m.pause()
				require.False(t, m.Compare())
				require.True(t, m.hasAlarm())
			})
		})
	}
}

func TestAwaitReading_FindsThePauseBehindStalledReadings(t *testing.T) {
	t.Parallel()
	for _, stall := range []time.Duration{40 * time.Millisecond, 60 * time.Millisecond, 3 * time.Second} {
		t.Run(stall.String(), func(t *testing.T) {
			t.Parallel()
			inMachine(t, func(t *testing.T, m *machine) {
				m.change(func() { m.stalls = slices.Repeat([]time.Duration{stall}, 10) })
				m.Compare() // its reading has seen the clock before the pause, and still runs
				m.pause()
				m.check()
				require.True(t, m.hasAlarm())
			})
		})
	}
}

func TestAwaitReading_EndsWhenTheClockTurnsOutSlow(t *testing.T) {
	t.Parallel()
	for _, takes := range []time.Duration{70 * time.Millisecond, 3 * time.Second, 10 * time.Minute} {
		t.Run(takes.String(), func(t *testing.T) {
			t.Parallel()
			inMachine(t, func(t *testing.T, m *machine) {
				m.change(func() { m.takes = takes })
				began := time.Now()
				m.check()
				require.InDelta(t, time.Minute, time.Since(began), float64(time.Second))

				const length = 20 * time.Second
				require.Less(t, m.transfer(length), length/10)
				require.Equal(t, witness.Slow, m.Condition())
			})
		})
	}
}

func TestCompare_OutlastsFailingReadings(t *testing.T) {
	t.Parallel()
	inMachine(t, func(t *testing.T, m *machine) {
		m.change(func() { m.err = errors.New("input/output error") })
		require.True(t, m.Compare(), "one failure counts as a stall")
		require.Equal(t, witness.Working, m.Condition(), "one failure")
		m.transfer(time.Second)
		require.Equal(t, witness.Failing, m.Condition())
		for _, err := range []error{nil, m.err, nil, m.err} {
			m.change(func() { m.err = err })
			m.transfer(100 * time.Millisecond)
		}
		require.Equal(t, 1, m.logs.Len(), "a clock that fails on and off floods no log")

		m.change(func() { m.err = nil })
		m.transfer(time.Second)
		require.Equal(t, witness.Working, m.Condition())
		require.False(t, m.hasAlarm())
		m.pause()
		m.transfer(11 * time.Millisecond)
		require.True(t, m.hasAlarm())
	})
}

func TestNew_KnowsAtOnceThatTheClockFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &machine{Clock: clock.System(), booted: time.Now(), err: errors.New("invalid argument")}
		require.Equal(t, witness.Failing, witness.New(m, m.readHardware, zap.NewNop()).Condition())
	})
}
