package undelivered

import (
	"fmt"
	"time"
)

// Cause says why bytes of a job have not arrived. Its values are stored.
type Cause string

// The causes.
const (
	Stalled       Cause = "stalled"
	Interrupted   Cause = "interrupted"
	StillSending  Cause = "still-sending"
	UnknownCaller Cause = "unknown-caller"
	Refused       Cause = "refused"
	Cut           Cause = "cut"
	NotPassedOn   Cause = "not-passed-on"
	SidecarEnded  Cause = "sidecar-ended"

	TooManyDatagrams Cause = "too-many-datagrams"
)

// Failure says that bytes of a job have not reached a provider.
type Failure struct {
	Provider string
	Cause    Cause
}

const checkAndRepeat = "Check what has arrived there, and run the job again"

func (f *Failure) Error() string {
	return fmt.Sprintf("provider %s has not got all that the job has sent: %s", f.Provider, f.Cause.explain())
}

// explain returns the cause in words, and the next step.
func (c Cause) explain() string {
	switch c {
	case Stalled:
		return "it has read nothing for the sidecar's settle_timeout, so the release has given up. " + checkAndRepeat
	case Interrupted:
		return "a signal has ended the wait for it. " + checkAndRepeat
	case StillSending:
		return "a process was still sending at the release, and its connection was cut. Let the job wait for that process"
	case UnknownCaller:
		return "a client had closed its connection before the sidecar could find its user, so that was refused. " +
			"Use `forgeyard run --confine`, or let the client wait until the provider closes, as `nc -N` does"
	case Refused:
		return "the sidecar has refused a connection or a request that had data. `forgeyard effects` shows why. " + checkAndRepeat
	case Cut:
		return "the sidecar has cut a connection, because the lease was not confirmed in time or a timeout had passed. " + checkAndRepeat
	case NotPassedOn:
		return "the run that confines the job could not pass it on to the sidecar. " + checkAndRepeat
	case TooManyDatagrams:
		return "too many UDP packets waited for the sidecar, so the run has dropped some. Send them more slowly, or over TCP"
	case SidecarEnded:
		return "the sidecar has stopped while it was on its way. " + checkAndRepeat
	}
	return string(c) + ". " + checkAndRepeat // a later release has stored it
}

// SilentWait is how long a release waits for a provider before the job's log says so.
const SilentWait = 2 * time.Second

// DescribeWait returns that line of the log.
func DescribeWait(provider string) string {
	return "the release waits until provider " + provider + " has all that the job has sent"
}
