//go:build linux

package wrap

import (
	"errors"
	"time"
)

// Ending is how one command has ended. The zero value is for a command that has not run.
type Ending struct {
	Code int
	// Verdict says why Code is not that of the command's work. See Watcher.Verdict.
	Verdict error
	// WasKilled is true if the command was killed because its hold had ended, or after repeated signals.
	WasKilled bool
	// WasCancelled is true if the command was told to end while it ran.
	WasCancelled bool
	// HasOnlyTimedOut is true if the only cancel was a timeout inside the command.
	HasOnlyTimedOut bool
	// CancelTimes are the times at which the command, or a part of it, was told to end.
	CancelTimes []time.Time
	// ExitedAt is when the command itself has ended. It is zero if the watcher has killed it.
	ExitedAt time.Time
	// UnfinishedWork says why a command that has exited with 0 has failed: the watcher had to end a service or a
	// client that it had left.
	UnfinishedWork string
}

// Ending returns how a command has ended that has exited with code. Call it after Watch or WatchRemote.
func (w *Watcher) Ending(code int) Ending {
	return Ending{
		Code:            code,
		Verdict:         w.Verdict(),
		WasKilled:       w.Killed,
		WasCancelled:    w.WasCancelled(),
		HasOnlyTimedOut: w.cancel.hasTimedOut && w.Asked == "",
		CancelTimes:     w.CancelTimes(),
		ExitedAt:        w.cancel.exitedAt,
		UnfinishedWork:  w.unfinishedWork,
	}
}

// CodeOfWork returns the exit code by which the outcome is judged.
func (e Ending) CodeOfWork() int { return CodeOfWork(e.Code, e.WasKilled) }

// WasUnconfirmed reports whether the command was stopped because the lease was not renewed in time.
func (e Ending) WasUnconfirmed() bool {
	_, isUnconfirmed := errors.AsType[*UnconfirmedError](e.Verdict)
	return isUnconfirmed
}
