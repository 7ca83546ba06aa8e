//go:build linux

package wrap

import (
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
)

// This file handles an abort from the leaves of the process tree, which reaches the wrapper last. Jenkins sends
// SIGTERM to the children of a process first, and waits for each (killRecursively in its ProcessTree.java). GitLab's
// Docker executor begins with the newest process (ContainerSigTermScriptForLinux in its runner). ssh hides that
// signal: it disconnects cleanly, and the script fails with 255.

const (
	// abortDelay is how long such an abort may take from the end of the last process to this one. Both poll at
	// least once a second.
	abortDelay = 1500 * time.Millisecond
	// maxAbortTime is how long it may take in all. Jenkins stops waiting at its first poll after five seconds.
	maxAbortTime = 6 * time.Second
	// maxGitLabAbortTime allows for one process that outlasts its six seconds, and for four that take one each.
	maxGitLabAbortTime = 10 * time.Second
	// cancelSpan is how long before each time of a cancel the sidecar looks for open connections.
	cancelSpan = 500 * time.Millisecond
)

// FindAbortTime returns how long before p its CI system may signal the processes below it. It is zero where p gets
// the signal no later than they do.
func FindAbortTime(p cli.Process) time.Duration {
	switch {
	case cijob.IsGitLabContainer(p):
		return maxGitLabAbortTime
	case cijob.IsJenkins(p):
		return maxAbortTime
	}
	return 0
}

// ListAbortTimes returns the times of a cancel that cover the whole of an abort.
func ListAbortTimes(end time.Time, abortTime time.Duration) (times []time.Time) {
	for ago := abortTime; ago >= 0; ago -= cancelSpan {
		times = append(times, end.Add(-ago))
	}
	return times
}

// WatchStep is Watch for the command of `effect` or `once`, whose work the sidecar may not see. It waits for a late
// abort only in a CI system that has those, and reports each cancel to the holds around the step.
func (w *Watcher) WatchStep(a *cli.App) {
	w.AbortTime = FindAbortTime(a.Process)
	w.FindFence = func() leftover.Fence { return FindInheritedFence(a.Process) }
	w.Watch()
	if w.unfinishedWork != "" {
		a.Say("%s", w.unfinishedWork)
	}
	if w.AbortTime > 0 {
		w.AwaitLateAbort(func() bool { return false })
	}
	w.ReportCancelToOuterHolds(a, OuterSocket(a))
}

// AwaitLateAbort waits a moment for the SIGTERM of an abort, if the command has failed without a cancel. With
// an AbortTime it also waits after a success. Call it after Watch. hasSentNothing ends the wait if it returns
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
	w.addAbortTimes()
}

// addAbortTimes covers the whole time in which an abort that ends now may have reached other processes.
func (w *Watcher) addAbortTimes() {
	for _, at := range ListAbortTimes(w.Clock.Now(), max(w.AbortTime, maxAbortTime)) {
		w.cancel.addTime(at)
	}
}
