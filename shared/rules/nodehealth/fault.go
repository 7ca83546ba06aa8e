package nodehealth

import (
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// MaxClockAhead is how far a caller's clock may run ahead of the store's. Beyond it, the authority rejects its commands.
const MaxClockAhead = 10 * time.Minute

// faultTime is how long an event counts as a fault: a single restart, a job that could not start, or a conflict.
const faultTime = 5 * time.Minute

// maxJobErrorLength bounds the error of a job, in bytes.
const maxJobErrorLength = 1000

// Fault is what makes the jobs of a node fail although it renews its session. Every view prints its texts.
type Fault struct {
	Condition Condition // empty: there is no fault
	Since     time.Time // zero: unknown
	Advice    string    // the consequence and the next step, in whole sentences
	Command   string    // to run on the node
	JobError  string    // with CannotRunJobs: what its last job got. Advice quotes it

	summary string // a format for the name of the node
}

// Describe says what is wrong with the node, as a sentence without its full stop.
func (f Fault) Describe(node string) string { return fmt.Sprintf(f.summary, node) }

const (
	statusCommand    = "forgeyard sidecar status"
	timeCommand      = "timedatectl timesync-status"
	wrongClockAdvice = "The authority rejects the requests of its jobs. Check its time service."
)

// findFault returns the worst fault. One that still lasts comes before a restart.
func (h Health) findFault(now time.Time) Fault {
	switch {
	case h.DiskFull:
		return Fault{
			Condition: DiskFull,
			summary:   "The disk of node %s is full",
			Advice:    "Its sidecar may reject writes, and can lose its leases. Free space in its data directory.",
			Command:   statusCommand,
		}
	case h.DiskFailing:
		return Fault{
			Condition: DiskFailing,
			summary:   "The disk of node %s fails or hangs",
			Advice:    "Its jobs may not start or write. Repair the disk of its data directory.",
			Command:   statusCommand,
		}
	case h.ClockAhead != nil && *h.ClockAhead > MaxClockAhead:
		return Fault{
			Condition: WrongClock,
			summary:   "The clock of node %s is far ahead",
			Advice:    wrongClockAdvice,
			Command:   timeCommand,
		}
	case h.isClockTooFarBehind():
		return Fault{
			Condition: WrongClock,
			summary:   "The clock of node %s is far behind",
			Advice:    wrongClockAdvice,
			Command:   timeCommand,
		}
	case h.Conflict.BothRun && h.Conflict.isRecent(now):
		const advice = "Two sidecars have its identity, as after the copy of an image. Stop the one whose status says " +
			"node-conflict, and let it join under a name of its own. This fault ends 5 minutes after its last refusal."
		return newJobFault(h.Conflict.JobError, advice)
	case h.JobError != "" && now.Sub(h.JobErrorAt) <= faultTime:
		return newJobFault(h.JobError, "This fault ends when a confined job starts there, or after 5 minutes.")
	}
	recent := listRestartsWithin(h.Restarts, Window, now)
	if len(recent) == 0 {
		return Fault{}
	}
	last := recent[len(recent)-1]
	if len(recent) == 1 && now.Sub(last.At) > faultTime {
		return Fault{}
	}
	return last.Fault()
}

func (h Health) isClockTooFarBehind() bool {
	return h.ClockAhead != nil && h.MaxClockBehind > 0 && *h.ClockAhead < -h.MaxClockBehind
}

func newJobFault(jobError, advice string) Fault {
	return Fault{
		Condition: CannotRunJobs,
		summary:   "Node %s cannot run jobs",
		Advice:    "Its jobs fail with: " + strings.TrimSuffix(jobError, ".") + ". " + advice,
		Command:   statusCommand,
		JobError:  jobError,
	}
}

// cleanJobError returns a short line that is safe to print.
func cleanJobError(text string) string {
	text = safetext.Visible(text)
	if len(text) <= maxJobErrorLength {
		return text
	}
	return strings.ToValidUTF8(text[:maxJobErrorLength], "") + "..."
}

// Fault describes the restart.
func (r Restart) Fault() Fault {
	const consequence = "Its jobs of that time may have failed. "
	f := Fault{
		Condition: Crashed,
		Since:     r.At,
		Advice:    consequence + "Look for a kill or a lack of memory in its log.",
		Command:   "journalctl -u forgeyard-sidecar",
	}
	switch r.Cause {
	case AfterCrash:
		f.summary = "The sidecar of node %s crashed"
	case AfterStall:
		f.Condition = Stalled
		f.summary = "The sidecar of node %s stalled until its kill timer ended it"
		f.Advice = consequence + "Check steal time, memory pressure and the limits of its container."
	case AfterReboot:
		f.Condition = Rebooted
		f.summary = "Node %s rebooted without a clean shutdown"
		f.Advice = consequence + "Check its power supply, and the log of its previous boot."
		f.Command = "journalctl -b -1 -e"
	default:
		f.summary = "The sidecar of node %s ended without a clean stop"
	}
	return f
}

// Conflict is the latest refusal of a process that has asked for the session of a node, which another process has.
type Conflict struct {
	Session   string    `json:"session"`    // of the other process
	ExpiresAt time.Time `json:"expires_at"` // of that session, at the refusal
	JobError  string    `json:"job_error"`  // that the jobs of the refused process get
	RefusedAt time.Time `json:"refused_at"` // Merge sets it
	// BothRun is true if the session was renewed between two refusals. A node that has rebooted is refused too,
	// until its former session has expired, but nobody renews that one. Merge sets it.
	BothRun bool `json:"both_run,omitempty"`
}

// isRecent reports whether the refused process may still be trying.
func (c Conflict) isRecent(now time.Time) bool { return now.Sub(c.RefusedAt) <= faultTime }

// mergeConflict returns what is known after a further refusal.
func mergeConflict(known, refusal Conflict, at time.Time) Conflict {
	wasRenewed := refusal.Session == known.Session && refusal.ExpiresAt.After(known.ExpiresAt)
	refusal.BothRun = known.isRecent(at) && (known.BothRun || wasRenewed)
	refusal.RefusedAt = at
	refusal.JobError = cleanJobError(refusal.JobError)
	return refusal
}
