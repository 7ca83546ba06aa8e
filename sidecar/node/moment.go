package node

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Tolerances of the comparison of two moments.
const (
	sleepTolerance = 100 * time.Millisecond
	stepTolerance  = 500 * time.Millisecond
)

// Moment is one reading of the clocks of the machine. Boot decides, and the others show clock
// events (DESIGN 4.5).
type Moment struct {
	Boot boottime.Instant
	Mono time.Duration // does not advance while the machine sleeps
	Wall time.Time
	Blur time.Duration // how much boottime passed between reading the first clock and the last

	// Delayed is ownership.StoodStill or ownership.SlowDisk if this machine has delayed the renewal
	// that is due. It changes what users are told, and no decision.
	Delayed ownership.Reason
}

// uncertaintyReason says why a session is uncertain that was not confirmed in time.
func (m Moment) uncertaintyReason() (ownership.Reason, string) {
	why := cmp.Or(m.Delayed, ownership.AuthorityUnreachable)
	return why, "not confirmed by the authority in time" + reasonSuffix(m.describeDelay())
}

// describeDelay returns Delayed as text.
func (m Moment) describeDelay() string {
	switch m.Delayed {
	case ownership.StoodStill:
		return "the sidecar did not run; it was stopped, or its machine was paused or overloaded"
	case ownership.SlowDisk:
		return "the sidecar could not write to its data directory in time"
	}
	return ""
}

// Jump names what happened since an earlier moment. It is empty if the clocks went on together.
func (m Moment) Jump(last Moment) string {
	passed := m.Boot.Sub(last.Boot)
	blur := m.Blur + last.Blur
	slept := passed - (m.Mono - last.Mono)
	if slept > sleepTolerance+blur {
		return "the machine slept for " + slept.Round(time.Millisecond).String()
	}
	// Round strips Go's own monotonic reading, which would hide a step.
	step := m.Wall.Round(0).Sub(last.Wall.Round(0)) - passed
	if step.Abs() > stepTolerance+blur {
		return "the wall clock was stepped by " + step.Round(time.Millisecond).String()
	}
	return ""
}
