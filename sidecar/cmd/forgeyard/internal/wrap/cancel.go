//go:build linux

package wrap

import (
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

// maxCancelTimes is how many times a release can name.
const maxCancelTimes = 100

// cancellation is what a watcher knows of the signals that have told the command to end.
type cancellation struct {
	times      []time.Time // at which processes were told
	interrupts []time.Time // of Ctrl-C, which reaches the command directly. An interactive one goes on after it
	announced  bool        // the user knows for which processes the watcher waits
}

func (c *cancellation) addTime(at time.Time) {
	c.times = append(c.times[:min(len(c.times), maxCancelTimes-1)], at)
}

// CancelTimes returns when the command, or a part of it, was told to end. Call it after Watch.
func (w *Watcher) CancelTimes() []time.Time { return w.cancel.times }

// cancelCommand sends a signal that asks the command to end, as a terminal would.
func (w *Watcher) cancelCommand(s syscall.Signal) {
	w.Timeline.leaving = true
	w.Group.NoteTold(s)
	w.cancel.addTime(w.Clock.Now())
	w.Group.Forward(s)
}

// noteInterrupt takes an INT that the process group of the command has got. The news can come just after
// the end of the command.
func (w *Watcher) noteInterrupt() {
	if w.Asked != "" { // this process has sent it
		return
	}
	w.cancel.interrupts = append(w.cancel.interrupts, w.Clock.Now())
	if w.Timeline.exited != 0 && !w.Timeline.terminating {
		w.Timeline.exited = 0
		w.noteExit()
	}
}

// noteExit takes the end of the command itself. A shell dies at a signal, while the tool in it cleans up.
// So after a cancel, the processes that remain count as the command.
func (w *Watcher) noteExit() {
	code := w.Group.Code()
	if code != 0 && len(w.cancel.interrupts) > 0 {
		w.Timeline.leaving = true
		w.Group.NoteTold(syscall.SIGINT)
		for _, at := range w.cancel.interrupts {
			w.cancel.addTime(at)
		}
	}
	_, diedOfStopSignal := DescribeStopSignal(syscall.Signal(code - ExitOfSignal))
	if diedOfStopSignal && len(w.cancel.times) == 0 { // somebody else has sent it
		w.cancel.addTime(w.Clock.Now())
	}
	if w.Timeline.isCancelled() {
		w.Timeline.outlived = w.Clock.Boot()
		return
	}
	w.Timeline.exited = w.Clock.Boot()
}

// terminateUntold sends one TERM to each remaining process that the cancel has not reached.
func (w *Watcher) terminateUntold(now boottime.Instant) {
	outlived := w.Timeline.outlived
	if outlived == 0 || now.Before(outlived.Add(leftoverGrace)) {
		return
	}
	at := w.Clock.Now()
	if w.Group.TerminateUntold() {
		w.cancel.addTime(at)
		return
	}
	if w.cancel.announced {
		return
	}
	if names := w.Group.Names(); names != "" {
		w.cancel.announced = true
		w.say("waiting for the processes that were told to end: %s", names)
	}
}

// commandEnded returns a channel that is closed when all that counts as the command has ended.
func (w *Watcher) commandEnded() <-chan struct{} {
	if w.Timeline.isCancelled() {
		return w.Group.Done()
	}
	return w.Group.Exited()
}
