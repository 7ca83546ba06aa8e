package witness_test

import (
	"errors"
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
}

func inMachine(t *testing.T, test func(*testing.T, *machine)) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		m := &machine{Clock: clock.System(), booted: time.Now().Add(-time.Hour), logs: logs, takes: 200 * time.Microsecond}
		m.Witness = witness.New(m, m.readHardware, zap.New(core))
		<-m.Alarms() // the first reading can rule nothing out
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

// transfer checks as often as a large upload does. It returns how long the checks have waited.
func (m *machine) transfer(d time.Duration) (waited time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); pass(50 * time.Microsecond) {
		began := time.Now()
		m.Compare()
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

		m.change(func() { m.takes = 100 * time.Millisecond }) // its debt lasts for the rest of the test
		m.Compare()
		pass(100 * time.Millisecond)
		m.change(func() { m.takes = 500 * time.Microsecond })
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
			inMachine(t, func(t *testing.T, m *machine) {
				m.change(func() { m.takes = takes })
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
			inMachine(t, func(t *testing.T, m *machine) {
				m.change(func() { m.takes = takes })
				for range 100 {
					var waited time.Duration
					for range 8 { // the checks of one write, with its disk in between
						began := time.Now()
						m.Compare()
						waited += time.Since(began)
						pass(5 * time.Millisecond)
					}
					require.Less(t, waited, 50*time.Millisecond)
				}
				require.Equal(t, witness.Slow, m.Condition())

				m.change(func() { m.takes = time.Microsecond })
				pass(80 * time.Second)
				m.Compare()
				require.Equal(t, witness.Working, m.Condition())
				require.False(t, m.hasAlarm())
			})
		})
	}
}

func TestCompare_GoesOnAtOnceAfterOneStalledReading(t *testing.T) {
	t.Parallel()
	inMachine(t, func(t *testing.T, m *machine) {
		m.change(func() { m.takes = 500 * time.Millisecond })
		m.Compare()
		m.change(func() { m.takes = time.Microsecond })
		pass(500 * time.Millisecond)
		m.pause()
		m.Compare()
		require.True(t, m.hasAlarm())
	})
}

func TestCompare_OutlastsFailingReadings(t *testing.T) {
	t.Parallel()
	inMachine(t, func(t *testing.T, m *machine) {
		m.change(func() { m.err = errors.New("input/output error") })
		m.Compare()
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
