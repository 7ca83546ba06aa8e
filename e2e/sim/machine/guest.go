package machine

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

const (
	// longestUnseenPause is the promise of the manual. The witness of a simulated guest is never better.
	longestUnseenPause = 2200 * time.Millisecond
	// witnessPoll is how often a sidecar with holds reads the hardware clock by itself.
	witnessPoll = 100 * time.Millisecond
	// jumpInterval is shorter than any round trip. Without it, the judge's look at the gate after one alarm would
	// raise the next, without end.
	jumpInterval = time.Millisecond
	// timeSyncDelay is how long the wall clock of a guest lags after a pause.
	timeSyncDelay = 10 * time.Second
)

// machinePause is a time in which a hypervisor has stopped a machine.
type machinePause struct {
	at     boottime.Instant
	lasted time.Duration
}

// pauseMachine stops the machine together with its clocks. Only the hardware clock runs on.
func (m *Machine) pauseMachine(d time.Duration) {
	m.pauses = append(m.pauses, machinePause{at: m.clocks.Boot(), lasted: d})
	m.kernel.StandStill(d)
	m.clocks.standStill(d)
	p := m.process
	m.hardwareGain += d
	if d > longestUnseenPause {
		p.watch.pausedAfter = p.watch.lastMessage
	}
	for _, c := range p.calls {
		c.wasPaused = true
	}
	m.agenda.After(d, m.Watch) // the proxy may run before the core does
	p.After(d+witnessPoll, p.compareClocks)
	m.kernel.After(d+timeSyncDelay, func() { m.stepClock(d) })
}

// setHardwareClock raises false alarms.
func (m *Machine) setHardwareClock(v story.SetHardwareClock) {
	p := m.process
	m.hardwareGain += v.By
	p.witness.jumpsBy = v.By
	p.witness.jumpsUntil = m.agenda.Now() + v.For
	p.After(witnessPoll, p.compareClocks)
}

// isOverdueByPause reports whether a hard deadline has passed by the true time, because the machine was paused after
// the heartbeat that gave it. Work that no gate stops can then be late. budget is that of the process that has
// sent that heartbeat.
func (m *Machine) isOverdueByPause(deadline boottime.Instant, budget lease.Budget) bool {
	confirmedAt := deadline.Add(-budget.HardDeadline())
	var missed time.Duration
	for _, pause := range m.pauses {
		if pause.at >= confirmedAt {
			missed += pause.lasted
		}
	}
	return missed > 0 && m.clocks.hasPassed(deadline.Add(-missed))
}

// witness is a model of the comparison of boottime with the hardware clock, in one process of a sidecar.
type witness struct {
	*process
	knownGain time.Duration // of the hardware clock, at the last alarm or the start of the process
	missed    time.Duration

	// Until jumpsUntil, the hardware clock gains jumpsBy in each jumpInterval that has a reading.
	jumpsUntil, jumpsBy time.Duration
	alarmAt             time.Duration
}

// Missed implements gate.Witness.
func (w *witness) Missed() time.Duration { return w.missed }

// Compare implements gate.Witness. A reading takes no time, so none stalls.
func (w *witness) Compare() (hasStalled bool) {
	if w.raiseAlarmIfDue() {
		w.postEvent(node.Tick{})
	}
	return false
}

// AwaitReading implements gate.Witness.
func (w *witness) AwaitReading(boottime.Instant) (isOver bool) { return true }

func (w *witness) raiseAlarmIfDue() bool {
	now := w.agenda.Now()
	if now < w.jumpsUntil && now >= w.alarmAt+jumpInterval {
		w.hardwareGain += w.jumpsBy
	}
	gained := w.hardwareGain - w.knownGain
	if !w.settings.Guest || gained <= longestUnseenPause {
		return false
	}
	w.missed += gained
	w.knownGain = w.hardwareGain
	w.alarmAt = now
	w.notes.Count(story.AlarmRaised)
	return true
}

// readStepTime reads the clocks for a step, as the keeper does.
func (p *process) readStepTime(e node.Event) node.Moment {
	if p.node.NeedsWitness(e) {
		p.witness.raiseAlarmIfDue()
	}
	return p.readTimeWithWitness()
}

func (p *process) readTimeWithWitness() node.Moment {
	m := p.clocks.readTime()
	m.Missed = p.witness.missed
	if p.settings.Guest {
		m.HardwareLead = time.Hour + p.witness.knownGain
	}
	return m
}
