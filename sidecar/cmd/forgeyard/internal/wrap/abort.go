//go:build linux

package wrap

import (
	"syscall"
	"time"
)

// This file handles an abort from the leaves of the process tree, which reaches the wrapper last. Jenkins sends
// SIGTERM to the children of a process first, and waits for each (killRecursively in its ProcessTree.java). ssh hides
// that signal: it disconnects cleanly, and the script fails with 255.

const (
	// abortDelay is how long such an abort may take from the end of the last process to this one. Jenkins polls at
	// least once a second.
	abortDelay = 1500 * time.Millisecond
	// maxAbortTime is how long it may take in all. Jenkins stops waiting at its first poll after five seconds.
	maxAbortTime = 6 * time.Second
	// cancelSpan is how long before each time of a cancel the sidecar looks for open connections.
	cancelSpan = 500 * time.Millisecond
)

// AwaitLateAbort waits a moment for the SIGTERM of an abort, if the command has failed without a cancel. With
// AbortsFromLeaves it also waits after a success. Call it after Watch. hasSentNothing ends the wait if it returns
// true. It may block.
func (w *Watcher) AwaitLateAbort(hasSentNothing func() bool) {
	if !w.cancel.mayBeAborted {
		return
	}
	now := w.Clock.Boot()
	end := earliest(now.Add(abortDelay), w.Timeline.Hold.KillAt) // the release needs its time too
	timer := w.Clock.NewTimer(end.Sub(now))
	defer timer.Stop()
	isNeedless := make(chan struct{})
	go func() {
		if hasSentNothing() {
			close(isNeedless)
		}
	}()
	for {
		select {
		case s := <-w.Signals:
			if _, ends := DescribeStopSignal(s); ends {
				w.noteSignalAfterExit(s.(syscall.Signal))
				return
			}
		case <-isNeedless:
			return
		case <-w.Hold.Ended:
			return
		case <-timer.C():
			return
		}
	}
}

// noteSignalAfterExit takes SIGTERM after the exit for the end of the abort that has caused the exit.
func (w *Watcher) noteSignalAfterExit(s syscall.Signal) {
	if s != syscall.SIGTERM || !w.cancel.mayBeAborted {
		return
	}
	w.Asked, _ = DescribeStopSignal(s)
	w.cancel.mayBeAborted = false
	w.cancel.isAfterFailure = false
	w.cancel.addAbortTimes(w.Clock.Now())
}

// addAbortTimes covers the whole time in which an abort that ends now may have reached other processes.
func (c *cancellation) addAbortTimes(now time.Time) {
	for ago := maxAbortTime; ago >= 0; ago -= cancelSpan {
		c.addTime(now.Add(-ago))
	}
}
