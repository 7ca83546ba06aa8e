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
	// repeatOfTerm is the time between two rounds of TERM to what has not ended.
	repeatOfTerm = time.Second
	// patienceOfRest is how long processes that the command left behind may take to end by
	// themselves: a `tee` still writes its last lines.
	patienceOfRest = time.Second
	// longestSleep is the pause of a watcher for which nothing is due.
	longestSleep = time.Hour
)

// Timeline computes when a wrapped command is paused, told to end, and killed. Its fields are what
// is known of the hold and of the command. The zero value never ends a command.
type Timeline struct {
	Hold    client.Event     // the latest state, with the latest known instants
	Grace   cli.Period       // time between TERM and KILL; not given: that of the sidecar
	Freeze  bool             // --freeze-on-uncertain
	leaving bool             // a signal has asked the command to end, so it must not be paused
	told    bool             // the watcher has told the command to end, which cannot be taken back
	over    bool             // the hold has ended, or nobody waits for what is left
	exited  boottime.Instant // end of the command itself, which may have left processes behind; zero: it runs
}

// due names what must happen to the command at one moment.
type due struct{ freeze, term, kill bool }

func (t Timeline) at(now boottime.Instant) due {
	kill := t.ended() || passed(t.killAt(), now)
	term := kill || t.told || passed(t.termAt(), now)
	return due{freeze: t.Freeze && !t.leaving && !term && t.exited == 0 && !t.certain(now), term: term, kill: kill}
}

// next returns how long at stays the same, or the time to the next round of TERM.
func (t Timeline) next(now boottime.Instant) time.Duration {
	due, wake := t.at(now), earliest(now.Add(longestSleep), t.killAt())
	if due.term {
		wake = earliest(wake, now.Add(repeatOfTerm))
	} else {
		wake = earliest(wake, t.termAt())
	}
	if t.Freeze && !due.term && !due.freeze && t.certain(now) {
		wake = earliest(wake, t.Hold.UncertainAt)
	}
	return max(wake.Sub(now), time.Millisecond)
}

// certain reports whether the hold is confirmed.
func (t Timeline) certain(now boottime.Instant) bool {
	return t.Hold.State != ownership.Uncertain && !passed(t.Hold.UncertainAt, now)
}

// ended reports whether no process may be left.
func (t Timeline) ended() bool {
	return t.over || t.Hold.State == ownership.Lost || t.Hold.State == ownership.Unowned
}

// termAt is --kill-grace before the hard deadline, but never while the hold is certain. What the
// command left behind gets TERM earlier.
func (t Timeline) termAt() boottime.Instant {
	at := t.Hold.KillAt
	if t.Grace.Given && t.Hold.Deadline != 0 {
		if at = t.Hold.Deadline.Add(-t.Grace.Time); at.Before(t.Hold.KillAt) {
			at = min(max(at, t.Hold.UncertainAt), t.Hold.KillAt)
		}
	}
	if t.exited != 0 {
		at = earliest(at, t.exited.Add(patienceOfRest))
	}
	return at
}

func (t Timeline) killAt() boottime.Instant {
	if t.exited == 0 {
		return t.Hold.Deadline
	}
	grace := t.Hold.Deadline.Sub(t.Hold.KillAt)
	if t.Grace.Given {
		grace = t.Grace.Time
	}
	return earliest(t.Hold.Deadline, t.exited.Add(patienceOfRest+grace))
}

// passed reports whether an instant has come. Zero never does.
func passed(at, now boottime.Instant) bool { return at != 0 && !now.Before(at) }

// earliest returns the earlier of two instants. Zero is none.
func earliest(a, b boottime.Instant) boottime.Instant {
	if a == 0 || (b != 0 && b.Before(a)) {
		return b
	}
	return a
}
