//go:build linux

package wrap

import (
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

const (
	// maxCancelTimes is how many times a release can name.
	maxCancelTimes = 100
	// interruptGrace is how long an interactive command must go on after Ctrl-C.
	interruptGrace = time.Second
)

// cancellation is what a watcher knows of the signals that have told the command to end.
type cancellation struct {
	times          []time.Time // at which processes were told
	interrupts     []time.Time // of Ctrl-C, which reaches the command directly. An interactive one goes on after it
	exitedAt       time.Time   // of the command itself
	isScript       bool        // a shell was among the processes at a Ctrl-C
	isAfterFailure bool        // the first time is that of processes which a failed command had left
	hasTimedOut    bool        // the first time is that of the exit code of timeout(1)
	mayBeAborted   bool        // an abort may have ended the command, and no signal has reached this process
}

// hasGoneOnInteractively reports whether a command that exits with 0 has taken Ctrl-C as input. A script
// also goes on, but its ssh has ended.
func (c *cancellation) hasGoneOnInteractively(now time.Time) bool {
	last := c.interrupts[len(c.interrupts)-1]
	return !c.isScript && now.Sub(last) >= interruptGrace
}

func (c *cancellation) addTime(at time.Time) {
	c.times = append(c.times[:min(len(c.times), maxCancelTimes-1)], at)
}

// CancelTimes returns when the command, or a part of it, was told to end. What a failed command has left
// behind is such a part. Call it after Watch.
func (w *Watcher) CancelTimes() []time.Time { return w.cancel.times }

// WasCancelled reports whether the command was told to end while it ran. Call it after Watch.
func (w *Watcher) WasCancelled() bool { return len(w.cancel.times) > 0 && !w.cancel.isAfterFailure }

// WhyUnfinished says for users why the exit code does not tell the outcome of the command's work: a signal
// has asked it to end, or it has failed while a part of it still ran, or it has left unfinished work. Otherwise it
// returns "".
func (w *Watcher) WhyUnfinished() string {
	switch {
	case w.Asked != "":
		return w.Asked
	case w.cancel.isAfterFailure || w.unfinishedWork != "":
		return DescribeExitCode(w.Group.Code()) + ", and processes that it had left behind were ended"
	case w.WasCancelled() && len(w.cancel.interrupts) > 0:
		why, _ := DescribeStopSignal(syscall.SIGINT)
		return why
	}
	return ""
}

// noteProcessesEnded records that the watcher has sent TERM or KILL. That counts as a cancel, unless the
// command has succeeded: what it has left then, such as a tunnel, was no part of its work.
func (w *Watcher) noteProcessesEnded(at time.Time) {
	hasExited := w.Timeline.exited != 0
	hasFailed := hasExited && (w.Group.Code() != 0 || w.unfinishedWork != "")
	role := stoprule.Command{HasExited: hasExited, HasFailed: hasFailed}.ClassifyProcesses()
	if role == stoprule.LeftBySuccess {
		return
	}
	if role == stoprule.LeftByFailure && len(w.cancel.times) == 0 {
		w.cancel.isAfterFailure = true
	}
	w.cancel.addTime(at)
}

// cancelCommand sends a signal that asks the command to end, as a terminal would.
func (w *Watcher) cancelCommand(s syscall.Signal) {
	w.Timeline.leaving = true
	isAdmitted := w.progress.AdmitSignal(s)
	endsProcesses := s == syscall.SIGINT || s == syscall.SIGTERM // a daemon reloads at HUP, and Java prints its threads at QUIT
	if isAdmitted && endsProcesses {
		w.Group.NoteTold(s)
	}
	w.reportCancel()
	w.cancel.addTime(w.Clock.Now())
	if isAdmitted {
		w.Group.Forward(s)
	}
	w.noteRepeatedSignal()
}

// reportCancel does not wait for the release of the hold. A trap of the command may release another lease of the
// job before that.
func (w *Watcher) reportCancel() {
	if w.Hold.ReportCancel != nil {
		w.Hold.ReportCancel(w.Clock.Now())
	}
}

// reportTermination reports the first TERM for the end of the hold, because no release follows if the command has
// to be killed. It does not wait for the sidecar, so that the kill is not delayed.
func (w *Watcher) reportTermination(at time.Time) {
	isFirst := w.Timeline.exited == 0 && len(w.cancel.times) == 0
	if isFirst && w.Hold.ReportCancel != nil {
		go w.Hold.ReportCancel(at)
	}
}

// noteRepeatedSignal lets the user end the wait for a process that ignores signals, or is in another group.
func (w *Watcher) noteRepeatedSignal() {
	wasAsked := w.progress.IsKillAsked()
	w.progress.CountCancel()
	if w.progress.IsKillAsked() && !wasAsked {
		w.Killed = true
		w.killAllProcesses(w.Clock.Boot())
	}
}

// CodeOfWork returns the exit code by which the outcome of a command is judged. It is that of KILL if the
// watcher has killed a process that counts as the command.
func CodeOfWork(exitCode int, wasKilled bool) int {
	if wasKilled {
		return shell.CodeOfSignal(syscall.SIGKILL)
	}
	return exitCode
}

// noteInterrupt takes an INT that the process group of the command has got. The news can come just after
// the end of the command.
func (w *Watcher) noteInterrupt() {
	if w.Asked != "" { // this process has sent it
		return
	}
	w.cancel.interrupts = append(w.cancel.interrupts, w.Clock.Now())
	w.cancel.isScript = w.cancel.isScript || w.Group.HasShell()
	if w.cancel.isScript {
		w.reportCancel()
	}
	w.noteRepeatedSignal()
	if w.Timeline.exited != 0 && !w.Timeline.terminating {
		w.Timeline.exited = 0
		w.noteExit()
	}
}

// noteExit takes the end of the command itself.
func (w *Watcher) noteExit() {
	w.cancel.exitedAt = w.Clock.Now()
	code := w.Group.Code()
	wasInterrupted := len(w.cancel.interrupts) > 0
	if wasInterrupted && code != 0 {
		w.Timeline.leaving = true
		w.Group.NoteTold(syscall.SIGINT)
	}
	if wasInterrupted && (code != 0 || !w.cancel.hasGoneOnInteractively(w.Clock.Now())) {
		for _, at := range w.cancel.interrupts {
			w.cancel.addTime(at)
		}
	}
	w.noteCancelByOthers(code)
	mayHideAbort := code != 0 || w.AbortTime > 0 // `ssh ... | tee log` exits with 0 although ssh was ended
	w.cancel.mayBeAborted = mayHideAbort && !w.Timeline.isCancelled()
	command := stoprule.Command{HasExited: true, WasTold: w.Timeline.isCancelled()}
	if command.ClassifyProcesses() == stoprule.Work {
		w.Timeline.outlived = w.Clock.Boot()
		return
	}
	w.Timeline.exited = w.Clock.Boot()
}

// noteCancelByOthers counts it as a cancel if the command has died of a signal that no run has sent.
func (w *Watcher) noteCancelByOthers(code int) {
	_, diedOfStopSignal := DescribeStopSignal(syscall.Signal(code - shell.ExitOfSignal))
	hasTimedOut := code == ExitTimedOut // timeout(1) hides its signal behind this code
	if (diedOfStopSignal || hasTimedOut) && len(w.cancel.times) == 0 {
		w.cancel.hasTimedOut = hasTimedOut
		w.cancel.addTime(w.Clock.Now())
	}
}

// noteEnd takes the end of the last process. The news of an INT can still be waiting then.
func (w *Watcher) noteEnd(isExitNoted bool) {
	select {
	case <-w.Group.Interrupts():
		w.noteInterrupt()
	default:
	}
	if !isExitNoted {
		w.noteExit()
	}
}

// terminateUntold sends one TERM to each remaining process that the cancel has not reached.
func (w *Watcher) terminateUntold(now boottime.Instant) {
	outlived := w.Timeline.outlived
	if outlived == 0 || now.Before(outlived.Add(stoprule.LeftoverGrace)) {
		return
	}
	at := w.Clock.Now()
	if w.Group.TerminateUntold() {
		w.progress.NoteTerm()
		w.noteProcessesEnded(at)
		return
	}
	if w.progress.IsWaiting() {
		return
	}
	if names := w.Group.Names(); names != "" {
		w.progress.BeginWait()
		w.say("waiting for the processes that were told to end: %s. Two more signals kill them", names)
	}
}

// commandEnded returns a channel that is closed when all that counts as the command has ended.
func (w *Watcher) commandEnded() <-chan struct{} {
	if w.Timeline.isCancelled() {
		return w.Group.Done()
	}
	return w.Group.Exited()
}
