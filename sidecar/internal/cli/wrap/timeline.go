//go:build linux

package wrap

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// termRepeatInterval is the time between two rounds of TERM to what has not ended.
	termRepeatInterval = time.Second
	// maxSleep is the pause of a watcher for which nothing is due.
	maxSleep = time.Hour
)

// Timeline computes when a wrapped command is paused, told to end, and killed. Its fields are what
// is known of the hold and of the command. The zero value never ends a command.
type Timeline struct {
	Hold        client.Event     // the latest state, with the latest known instants
	Grace       cli.Period       // time between TERM and KILL; not given: that of the sidecar
	Freeze      bool             // --freeze-on-uncertain
	leaving     bool             // a signal has asked the command to end, so it must not be paused
	terminating bool             // the watcher has told the command to end, which cannot be taken back
	killNow     bool             // the hold has ended, or nobody waits for what is left
	exited      boottime.Instant // end of the command itself, which may have left processes behind; zero: it runs
	outlived    boottime.Instant // that end after a cancel, when what remains counts as the command; exited stays zero
	endBy       boottime.Instant // the authority has ended the lease early, and the command is killed then; zero: it has not
	pause       gracePause
	// leftoversDue puts off the TERM for what the command has left behind, while that is still starting.
	leftoversDue boottime.Instant
}

// dueActions names what must happen to the command at one moment.
type dueActions struct{ freeze, term, kill bool }

func (t Timeline) actionsDueAt(now boottime.Instant) dueActions {
	if t.pause.isActive() {
		kill := t.mustKillNow() || t.exited != 0 || hasPassed(t.pauseEnd(), now)
		return dueActions{freeze: true, term: kill, kill: kill}
	}
	kill := t.mustKillNow() || hasPassed(t.sigkillTime(), now)
	term := kill || t.terminating || hasPassed(t.sigtermTime(), now)
	return dueActions{freeze: t.Freeze && !t.leaving && !term && t.exited == 0 && !t.isHoldConfirmed(now), term: term, kill: kill}
}

// timeUntilNextAction is how long actionsDueAt stays the same, or the time to the next round of
// TERM.
func (t Timeline) timeUntilNextAction(now boottime.Instant) time.Duration {
	if t.pause.isActive() {
		return max(min(t.pause.checkInterval(), t.pauseEnd().Sub(now)), time.Millisecond)
	}
	due, wake := t.actionsDueAt(now), earliest(now.Add(maxSleep), t.sigkillTime())
	if due.term || t.outlived != 0 {
		wake = earliest(wake, now.Add(termRepeatInterval))
	}
	if !due.term {
		wake = earliest(wake, t.sigtermTime())
	}
	if t.Freeze && !due.term && !due.freeze && t.isHoldConfirmed(now) {
		wake = earliest(wake, t.Hold.UncertainAt)
	}
	if due.freeze && t.hasOnlyAlarm(now) { // to announce the freeze, if it lasts
		wake = earliest(wake, now.Add(frozenCheckInterval))
	}
	if t.Hold.GraceUntil != 0 && now.Before(t.Hold.UncertainAt) {
		wake = earliest(wake, t.Hold.UncertainAt)
	}
	return max(wake.Sub(now), time.Millisecond)
}

// isCancelled reports whether the command was told to end while it ran.
func (t Timeline) isCancelled() bool { return t.exited == 0 && (t.leaving || t.terminating) }

// isHoldConfirmed reports whether the hold is confirmed.
func (t Timeline) isHoldConfirmed(now boottime.Instant) bool {
	return t.Hold.State != ownership.Uncertain && !hasPassed(t.Hold.UncertainAt, now)
}

// hasOnlyAlarm reports whether the hold is in doubt only because the machine may have been paused. Such an alarm
// moves no instant.
func (t Timeline) hasOnlyAlarm(now boottime.Instant) bool {
	return t.Hold.Reason == ownership.ClockEvent && !hasPassed(t.Hold.UncertainAt, now)
}

func (t Timeline) mustKillNow() bool {
	return t.killNow || t.endBy == 0 && (t.Hold.State == ownership.Lost || t.Hold.State == ownership.Unowned)
}

// sigtermTime is --kill-grace before the hard deadline, but never while the hold is certain. What the
// command left behind gets TERM earlier.
func (t Timeline) sigtermTime() boottime.Instant {
	at := t.Hold.KillAt
	if t.Grace.Given && t.Hold.Deadline != 0 {
		at = t.Hold.Deadline.Add(-t.Grace.Time)
		if at.Before(t.Hold.KillAt) {
			at = min(max(at, t.Hold.UncertainAt), t.Hold.KillAt)
		}
	}
	if t.exited != 0 {
		at = earliest(at, t.leftoverTermTime())
	}
	return at
}

func (t Timeline) sigkillTime() boottime.Instant {
	deadline := earliest(t.Hold.Deadline, t.endBy)
	if t.exited == 0 {
		return deadline
	}
	return earliest(deadline, t.leftoverTermTime().Add(t.killGrace()))
}

// leftoverTermTime is valid only after the end of the command.
func (t Timeline) leftoverTermTime() boottime.Instant {
	return max(t.exited.Add(stoprule.LeftoverGrace), t.leftoversDue)
}

// killGrace returns the time between TERM and KILL.
func (t Timeline) killGrace() time.Duration {
	if t.Grace.Given {
		return t.Grace.Time
	}
	return t.Hold.Deadline.Sub(t.Hold.KillAt)
}

// hasPassed reports whether an instant has come. Zero never does.
func hasPassed(at, now boottime.Instant) bool { return at != 0 && !now.Before(at) }

// earliest returns the earlier of two instants. Zero is none.
func earliest(a, b boottime.Instant) boottime.Instant {
	if a == 0 || (b != 0 && b.Before(a)) {
		return b
	}
	return a
}

const (
	// freezeTimeout is the least time that a command gets to become paused, if the hard deadline allows it.
	freezeTimeout = time.Second
	// The intervals between two checks of a command that is being paused, and of one that is.
	freezingCheckInterval, frozenCheckInterval = 10 * time.Millisecond, 500 * time.Millisecond
)

// gracePause is the pause of a command that may outlast the hard deadline of its hold (DESIGN 4.9).
type gracePause struct {
	since     boottime.Instant // of the last attempt to pause the command; zero: there is no such pause
	seen      bool             // that attempt has paused every process
	extended  bool             // attempts last until the hard deadline, and the command gets no TERM
	checkedAt boottime.Instant
	// The command has been seen paused. The sidecar relies on that, so only a confirmation resumes it.
	committed bool
	// committedAt is when the command was first seen paused, and deadline is the hard deadline at that time.
	committedAt, deadline boottime.Instant
	reported              int64 // the last id that the sidecar got
	cancelled             bool  // by a second signal
	hasWarned             bool  // of the kill at the end of the grace
}

func (p gracePause) isActive() bool { return p.since != 0 }

func (p gracePause) checkInterval() time.Duration {
	if p.seen {
		return frozenCheckInterval
	}
	return freezingCheckInterval
}

// isGracePauseDue reports whether the command has to be paused, or to stay so.
func (t Timeline) isGracePauseDue(now boottime.Instant) bool {
	switch {
	case t.isHoldConfirmed(now):
		return false
	case t.pause.committed:
		return true
	case t.Hold.GraceUntil == 0 || t.leaving || t.terminating || t.exited != 0 || t.mustKillNow():
		return false
	case t.pause.isActive():
		return !hasPassed(t.pauseEnd(), now)
	}
	return t.hasOnlyAlarm(now) || hasPassed(t.Hold.UncertainAt, now)
}

// pauseEnd returns the end of the grace, or until when the command may take to become paused. This
// process can wake up after the hard deadline, if the run around it has paused it.
func (t Timeline) pauseEnd() boottime.Instant {
	if t.pause.seen {
		return max(t.Hold.Deadline, t.Hold.GraceUntil)
	}
	end := max(t.sigtermTime(), t.pause.since.Add(freezeTimeout))
	switch {
	case !t.pause.since.Before(t.Hold.Deadline):
		return end
	case t.pause.extended:
		return t.Hold.Deadline
	}
	return min(end, t.Hold.Deadline)
}

// prolongPauseAttempt gives more time to an attempt that has timed out, if the freeze reaches every
// process: none of them runs its own code meanwhile. It reports whether it has extended the attempt
// to the hard deadline.
func (t *Timeline) prolongPauseAttempt(now boottime.Instant, canFreeze func() bool) (extended bool) {
	p := &t.pause
	wasPaused := now.Sub(p.checkedAt) > freezeTimeout // this process, during its attempt
	p.checkedAt = now
	if !p.isActive() || p.seen || t.isHoldConfirmed(now) || !hasPassed(t.pauseEnd(), now) {
		return false
	}
	switch {
	case now.Before(t.Hold.Deadline):
		p.extended = canFreeze()
		return p.extended
	case wasPaused && canFreeze():
		p.since = now
	}
	return false
}

// updateGracePause pauses the command, checks that it stays paused, and reports that to the sidecar.
// It never resumes the command: that is left to applyDueActions, which kills first.
func (w *Watcher) updateGracePause(now boottime.Instant) {
	p := &w.Timeline.pause
	if w.Timeline.prolongPauseAttempt(now, w.Group.CanFreeze) {
		w.say("the command is not paused yet: a process is in a system call or waits for the CPU. KILL in %s unless it is", w.Timeline.Hold.Deadline.Sub(now).Round(time.Millisecond))
	}
	if w.Hold.ReportPaused == nil || !w.Timeline.isGracePauseDue(now) {
		if p.isActive() && hasPassed(w.Timeline.pauseEnd(), now) && !w.Timeline.isHoldConfirmed(now) {
			w.say("the command cannot be paused, so it gets no grace")
		}
		*p = gracePause{}
		return
	}
	w.setCommandFrozen(true)
	frozen := w.Group.IsFrozen()
	if !p.isActive() || p.seen && !frozen {
		p.since = now
	}
	p.seen = frozen
	if !frozen {
		w.Group.Freeze()
		return
	}
	if !p.committed {
		p.committed = true
		p.committedAt, p.deadline = w.Clock.Boot(), w.Timeline.Hold.Deadline // the check itself may have been slow
	}
	if !p.hasWarned && !w.Timeline.hasOnlyAlarm(now) {
		p.hasWarned = true
		w.say("the command is killed unless %s is confirmed within %s", w.Hold.Scopes, max(w.Timeline.pauseEnd().Sub(now), 0).Round(time.Second))
	}
	if id := w.Timeline.Hold.PauseID(); id != p.reported {
		p.reported = id
		w.Hold.ReportPaused(id)
	}
}

// pauseReportMargin is how long the report of a pause may take to reach the sidecar on a busy machine.
const pauseReportMargin = time.Second

// describeLatePause explains the loss of a hold within its grace, if the pause was reported late.
// Otherwise it returns "".
func (t Timeline) describeLatePause(now boottime.Instant) string {
	p := t.pause
	left := p.deadline.Sub(p.committedAt).Round(time.Millisecond)
	wasLate := p.committed && left < pauseReportMargin
	hasOtherCause := p.cancelled || hasPassed(t.Hold.GraceUntil, now)
	if !wasLate || hasOtherCause {
		return ""
	}
	when := "only " + left.String() + " before"
	if left < 0 {
		when = left.Abs().String() + " after"
	}
	return "the pause of the command was reported late, " + when + " the hard deadline. " +
		"The grace needs that report by the deadline. Check the load of this machine"
}

// reportLatePause names a late report as the likely cause of a loss.
func (w *Watcher) reportLatePause() {
	if text := w.Timeline.describeLatePause(w.Clock.Boot()); w.Lost && text != "" {
		w.say("%s", text)
	}
}

// onStopSignalWhilePaused kills the command at the second signal. It may not run to handle the first.
func (w *Watcher) onStopSignalWhilePaused() {
	switch t := &w.Timeline; {
	case !t.pause.committed:
	case t.leaving:
		t.killNow, t.pause.cancelled = true, true
	default:
		w.say("the paused command gets the signal when %s is confirmed; a second signal kills it now", w.Hold.Scopes)
	}
}
