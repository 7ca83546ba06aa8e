package forward_test

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// restartWithWitness stops the forwarder first, because a gate gets its witness before anybody uses it.
func (b *bench) restartWithWitness(c clock.Clock) *egresstest.Witness {
	b.stop()
	w := egresstest.AttachWitness(b.gate, &b.hold)
	b.clock = c
	b.start(b.served)
	return w
}

// raiseFalseAlarm raises an alarm at one check, and confirms the hold when the connection waits.
func (b *bench) raiseFalseAlarm(check int) *egresstest.Witness {
	w := b.restartWithWitness(b.clock)
	w.ConfirmEachWait(b.t, b.gateWaits)
	w.RaiseAlarmAt(check)
	return w
}

// alarmedSession is a connection whose last data waits behind an alarm.
type alarmedSession struct {
	openRequest
	witness *egresstest.Witness
	manualTimers
}

// manualTimers is the machine's clock, but leaves the timeout of a hang-up and the deadlines of the hold to the test.
type manualTimers struct {
	clock.Clock
	timers   *clocktest.Manual
	readings chan struct{} // has a value when boottime was read
}

func (c manualTimers) Boot() boottime.Instant {
	select {
	case c.readings <- struct{}{}:
	default:
	}
	return c.Clock.Boot()
}

func (c manualTimers) NewTimer(d time.Duration) clock.Timer {
	const hangUpTimeout = 250 * time.Millisecond
	if d == hangUpTimeout || d > 10*time.Second {
		return c.timers.NewTimer(d)
	}
	return c.Clock.NewTimer(d)
}

func holdBackByAlarm(t *testing.T, firstRequest string) alarmedSession {
	url, accepted := device(t)
	b := setup(t, url, nil)
	var s alarmedSession
	s.manualTimers = manualTimers{clock.System(), clocktest.New(time.Now()), make(chan struct{}, 1)}
	s.witness = b.restartWithWitness(s.manualTimers)
	s.openRequest = openRequest{bench: b, job: b.dial(), provider: <-accepted}
	s.send(firstRequest)
	s.witness.RaiseAlarmAt(1)
	write(t, s.job, "held")
	<-b.gateWaits
	return s
}

// passUncertainAfter returns when the forwarder has read its clock after that time.
func (s alarmedSession) passUncertainAfter() {
	s.skipped.Add(int64(time.Minute))
	select {
	case <-s.readings:
	default:
	}
	s.timers.Advance(time.Minute)
	select {
	case <-s.readings:
	case <-time.After(sidecartest.Stall):
		require.FailNow(s.t, "the forwarder does not look at the session again")
	}
}

// endCleanly confirms the hold, and ends both halves after the data has arrived.
func (s alarmedSession) endCleanly(response string) {
	s.witness.Confirm()
	require.NoError(s.t, s.job.CloseWrite())
	rest, err := io.ReadAll(s.provider)
	require.NoError(s.t, err)
	require.Equal(s.t, "held", string(rest))
	write(s.t, s.provider, response)
	require.NoError(s.t, s.provider.Close())
	s.idle()
}

func TestFalseAlarm_FailsNoConnectionWithoutAGrace(t *testing.T) {
	t.Parallel()
	egresstest.AtEachCheck(t, func(t *testing.T, check int) *egresstest.Witness {
		url, accepted := device(t)
		b := setup(t, url, nil)
		w := b.raiseFalseAlarm(check)
		job := b.dial()
		exchange(t, job, <-accepted)
		return w
	})
}

func TestFalseAlarm_FailsNoContainer(t *testing.T) {
	t.Parallel()
	egresstest.AtEachCheck(t, func(t *testing.T, check int) *egresstest.Witness {
		b := setupEngine(t)
		w := b.raiseFalseAlarm(check)
		b.attach(attachRequest)
		return w
	})
}

func TestAlarm_HoldsTheLastDataBackThroughARelease(t *testing.T) {
	t.Parallel()
	s := holdBackByAlarm(t, "hello")
	s.release()
	requireNothingArrives(t, s.job, s.provider)
	s.timers.Advance(time.Second)
	requireNothingArrives(t, s.job, s.provider)
	s.endCleanly("done")
	require.Equal(t, effect.Succeeded, s.only().State)
}

func TestAlarm_DelaysAConnectionWhoseJobSendsAndReleasesAtOnce(t *testing.T) {
	t.Parallel()
	for name, isLost := range map[string]bool{"a false alarm": false, "a pause": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, accepted := device(t)
			b := setup(t, url, nil)
			w := b.restartWithWitness(b.clock)
			w.RaiseAlarmAt(1)
			job := b.dial()
			write(t, job, "record")
			require.NoError(t, job.CloseWrite())
			<-b.gateWaits
			b.release()
			if isLost {
				b.lose()
				b.idle()
				require.Equal(t, effect.Failed, b.only().State)
				require.Empty(t, accepted, "not even a connection")
				return
			}
			w.Confirm()
			select {
			case provider := <-accepted:
				require.Equal(t, "record", read(t, provider, 6))
				require.NoError(t, provider.Close())
			case <-b.gate.Idle(b.hold.Term.Key):
				require.FailNow(t, "the write is dropped, and its job does not learn of that")
			}
		})
	}
}

func TestAlarm_StallsAnSSHSessionOnlyIfItGrowsIntoAnOutage(t *testing.T) {
	t.Parallel()
	for name, isOutage := range map[string]bool{"a round trip": false, "an outage": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := holdBackByAlarm(t, sshGreeting+"deploy")
			s.respond("are you there?")
			if isOutage {
				s.passUncertainAfter()
			}
			s.endCleanly("") // further data of the server would be judged by itself
			require.False(t, s.isBlocking())
			s.journal.RetractStalled(s.hold.Term.Lease)
			require.Equal(t, isOutage, s.isBlocking())
		})
	}
}
