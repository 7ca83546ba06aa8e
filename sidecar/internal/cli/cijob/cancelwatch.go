package cijob

import (
	"os"
	"os/signal"
)

const shellKilled = "the shell of this CI step was killed, which counts as SIGTERM"

// CancelWatch is how a process learns of a cancel of its CI job.
type CancelWatch struct {
	// Signals has the signals of this process. One cancel on GitLab is one SIGTERM here.
	Signals <-chan os.Signal
	// StartedAfterCancel is true if a GitLab job was cancelled before the watch began. No signal is sent for that,
	// unless the component lease.yml was about to stop the script.
	StartedAfterCancel bool

	received chan os.Signal
}

// StopSignals ends the delivery to Signals.
func (w CancelWatch) StopSignals() { signal.Stop(w.received) }

// DescribeCancel returns the message of a command that does nothing because of StartedAfterCancel.
func DescribeCancel(consequence string) string {
	return "this job was cancelled or has timed out (its outer shell has died), so " + consequence +
		". Put a cleanup into after_script, or run it under a lease that the job already holds"
}
