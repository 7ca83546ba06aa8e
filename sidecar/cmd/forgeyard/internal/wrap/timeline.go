//go:build linux

package wrap

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// termRepeatInterval is the time between two rounds of TERM to what has not ended.
	termRepeatInterval = time.Second
	// leftoverGrace is how long processes that the command left behind may take to end by
	// themselves: a `tee` still writes its last lines.
	leftoverGrace = time.Second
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

func (t Timeline) mustKillNow() bool {
	return t.killNow || t.endBy == 0 && (t.Hold.State == ownership.Lost || t.Hold.State == ownership.Unowned)
}

// sigtermTime is --kill-grace before the hard deadline, but never while the hold is certain. What the
// command left behind gets TERM earlier.
func (t Timeline) sigtermTime() boottime.Instant {
	at := t.Hold.KillAt
	if t.Grace.Given && t.Hold.Deadline != 0 {
		if at = t.Hold.Deadline.Add(-t.Grace.Time); at.Before(t.Hold.KillAt) {
			at = min(max(at, t.Hold.UncertainAt), t.Hold.KillAt)
		}
	}
	if t.exited != 0 {
		at = earliest(at, t.exited.Add(leftoverGrace))
	}
	return at
}

func (t Timeline) sigkillTime() boottime.Instant {
	deadline := earliest(t.Hold.Deadline, t.endBy)
	if t.exited == 0 {
		return deadline
	}
	return earliest(deadline, t.exited.Add(leftoverGrace+t.killGrace()))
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
