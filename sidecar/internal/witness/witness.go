package witness

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Condition says whether a pause of the machine would be noticed. Users see these words.
type Condition string

// The conditions of a witness.
const (
	None    Condition = "none"    // the machine is no guest, or has no hardware clock that can be opened
	Working Condition = "working" // a pause is noticed, if the hardware clock runs on
	Failing Condition = "failing" // readings keep failing
	Slow    Condition = "slow"    // readings take too long
	Erratic Condition = "erratic" // the node ignores the alarms, because there are too many
)

const (
	// maxFailures is how many readings in a row must fail before the witness counts as failing.
	maxFailures = 3
	// logInterval keeps a clock that fails on and off from flooding the log.
	logInterval = time.Minute
)

// HardwareClock returns the whole seconds that the hardware clock shows. It may block, and calls do not overlap.
type HardwareClock func() (seconds int64, err error)

// Witness compares boottime with the hardware clock. It is safe for concurrent use. A nil Witness notices nothing.
type Witness struct {
	clock    clock.Clock
	hardware HardwareClock
	log      *zap.Logger
	missed   atomic.Int64
	lead     atomic.Int64
	alarms   chan struct{}

	mu        sync.Mutex
	running   *attempt // nil: the clock is not being read
	offset    offset
	budget    budget
	failures  int // in a row
	condition Condition
	logged    Condition        // the condition that the log shows
	logAfter  boottime.Instant // no other one is logged before
	// comparedAt is when the last good reading began. A pause before that has had its alarm.
	comparedAt boottime.Instant
}

// attempt is a reading in progress. It has a goroutine of its own, because nothing interrupts the system call.
type attempt struct {
	began     boottime.Instant
	overdueAt boottime.Instant // Compare does not wait for it after that
	done      chan struct{}
	ended     boottime.Instant // valid when done is closed
}

// New reads the hardware clock once, so that the condition is known.
func New(c clock.Clock, hardware HardwareClock, log *zap.Logger) *Witness {
	w := &Witness{clock: c, hardware: hardware, log: log, alarms: make(chan struct{}, 1), condition: Working, logged: Working}
	w.failures = maxFailures - 1 // no further reading may follow for a long time
	w.Compare()
	return w
}

// Missed returns how much time boottime may have missed in all. Each alarm adds to it.
func (w *Witness) Missed() time.Duration {
	if w == nil {
		return 0
	}
	return time.Duration(w.missed.Load())
}

// Lead returns how far the hardware clock was ahead of boottime at the last good reading, less up to a second. It is
// zero without such a reading.
func (w *Witness) Lead() time.Duration {
	if w == nil {
		return 0
	}
	return time.Duration(w.lead.Load())
}

// Alarms returns a channel for one receiver. It has a value when Missed has risen.
func (w *Witness) Alarms() <-chan struct{} {
	if w == nil {
		return nil
	}
	return w.alarms
}

// Condition is judged by the latest readings. It is never Erratic, which only the node can tell.
func (w *Witness) Condition() Condition {
	if w == nil {
		return None
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if running := w.measureRunningLocked(); running > overdraft && w.budget.isSlow(running) {
		return Slow
	}
	return w.condition
}

// Compare reads the hardware clock, and raises an alarm if it has gained. It blocks only for a moment. It reports
// whether the reading has stalled, so that a pause may be unnoticed yet: a write must then call AwaitReading.
// A clock that is slow or failing never stalls, because no wait would help.
func (w *Witness) Compare() (hasStalled bool) {
	if w == nil {
		return false
	}
	a, isNew := w.joinOrBegin()
	hasEnded := w.awaitReading(a)
	if hasEnded && !isNew {
		// That reading began before this call, and may have seen the clock before a pause. The next one cannot have.
		a, isNew = w.joinOrBegin()
		hasEnded = w.awaitReading(a)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if hasEnded && isNew {
		w.budget.chargeWakeup(w.clock.Boot().Sub(a.ended))
	}
	isReused := a == nil && w.failures == 0
	isCompared := hasEnded && !w.comparedAt.Before(a.began)
	return !isReused && !isCompared && w.isReliableLocked()
}

// AwaitReading waits a moment for a good reading that has begun at since or later, whatever the budget says. It
// reports whether the stall is over, which it also is if the clock has turned out slow or failing.
func (w *Witness) AwaitReading(since boottime.Instant) (isOver bool) {
	if w.isStallOver(since) {
		return true
	}
	w.mu.Lock()
	if w.running == nil {
		w.beginReadingLocked()
	}
	done := w.running.done
	w.mu.Unlock()

	timer := w.clock.NewTimer(longestWait)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C():
	}
	return w.isStallOver(since)
}

func (w *Witness) isStallOver(since boottime.Instant) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.comparedAt.Before(since) || !w.isReliableLocked()
}

// isReliableLocked reports whether a further reading can be expected to be good.
func (w *Witness) isReliableLocked() bool {
	return w.failures < maxFailures && !w.budget.isSlow(w.measureRunningLocked())
}

// measureRunningLocked returns how long the present reading has been running, or zero.
func (w *Witness) measureRunningLocked() time.Duration {
	if w.running == nil {
		return 0
	}
	return w.clock.Boot().Sub(w.running.began)
}

// joinOrBegin returns nil if the last reading has to be reused.
func (w *Witness) joinOrBegin() (a *attempt, isNew bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.clock.Boot()
	if w.running != nil {
		return w.running, false
	}
	if !w.budget.allowsReading(now) {
		w.budget.chargeReuse(now)
		return nil, false
	}
	w.beginReadingLocked()
	return w.running, true
}

func (w *Witness) beginReadingLocked() {
	now := w.clock.Boot()
	w.running = &attempt{began: now, overdueAt: now.Add(w.budget.waitLimit(now)), done: make(chan struct{})}
	go w.takeReading(w.running)
}

// awaitReading reports whether the reading has ended in time.
func (w *Witness) awaitReading(a *attempt) bool {
	if a == nil {
		return false
	}
	timer := w.clock.NewTimer(a.overdueAt.Sub(w.clock.Boot()))
	defer timer.Stop()
	select {
	case <-a.done:
		return true
	case <-timer.C():
		return false
	}
}

func (w *Witness) takeReading(a *attempt) {
	seconds, err := w.hardware()
	a.ended = w.clock.Boot()

	w.mu.Lock()
	r := reading{seconds: seconds, began: a.began, ended: a.ended}
	if err == nil {
		w.raiseAlarm(w.offset.detectPause(r))
		w.lead.Store(int64(w.offset.floor)) // after the alarm, so that no step sees the new lead without it
	}
	if err == nil && r.isPrecise() {
		w.comparedAt = r.began
	}
	w.budget.chargeReading(a.began, a.ended)
	condition := w.updateConditionLocked(err, a.ended)
	isNews := condition != w.logged && !a.ended.Before(w.logAfter)
	if isNews {
		w.logged = condition
		w.logAfter = a.ended.Add(logInterval)
	}
	w.running = nil
	w.mu.Unlock()
	close(a.done)

	if isNews {
		w.logCondition(condition, err)
	}
}

// raiseAlarm does nothing for zero.
func (w *Witness) raiseAlarm(missed time.Duration) {
	if missed == 0 {
		return
	}
	w.missed.Add(int64(missed))
	select {
	case w.alarms <- struct{}{}:
	default: // the receiver has not seen the last one yet
	}
}

// updateConditionLocked keeps a slow clock Slow until half of its debt is paid. Its debt stays near the limit.
func (w *Witness) updateConditionLocked(err error, now boottime.Instant) Condition {
	w.failures++
	if err == nil {
		w.failures = 0
	}
	debt := w.budget.debt(now)
	switch {
	case w.failures >= maxFailures:
		w.condition = Failing
	case debt > overdraft, w.condition == Slow && debt > overdraft/2:
		w.condition = Slow
	default:
		w.condition = Working
	}
	return w.condition
}

func (w *Witness) logCondition(c Condition, err error) {
	if c == Working {
		w.log.Info("the hardware clock works again, so a pause of this machine is noticed")
		return
	}
	w.log.Warn("the hardware clock cannot be read well, so a pause of this machine may go unnoticed. Check the kernel's log for rtc",
		zap.String("witness", string(c)), zap.Error(err))
}
