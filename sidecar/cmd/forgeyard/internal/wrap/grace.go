//go:build linux

package wrap

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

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
	reported  int64 // the last id that the sidecar got
	cancelled bool  // by a second signal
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
	return hasPassed(t.Hold.UncertainAt, now)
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
	if p.seen = frozen; !frozen {
		w.Group.Freeze()
		return
	}
	if !p.committed {
		p.committed = true
		w.say("the command is killed unless %s is confirmed within %s", w.Hold.Scopes, max(w.Timeline.pauseEnd().Sub(now), 0).Round(time.Second))
	}
	if id := w.Timeline.Hold.PauseID(); id != p.reported {
		p.reported = id
		w.Hold.ReportPaused(id)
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
