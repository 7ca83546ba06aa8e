//go:build linux

package wrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Holding is the hold that a wrapped command works under.
type Holding struct {
	Scopes string // all names, for users
	Scope  string // the first one
	Epoch  epoch.Epoch
	Events <-chan client.Event
	Ctx    context.Context // ends when the command must end; the cause says why
	Ended  <-chan struct{} // nothing is held any more
	// ReportPaused is client.Hold.ReportPaused without blocking. If it is nil, the command has no grace.
	ReportPaused func(id int64)
	// ReportCancel tells the sidecar at once that the command is told to end. It blocks only for a moment, and
	// may be nil.
	ReportCancel func(at time.Time)
	// Awaited says that the sidecar confirms an early end of the lease only when the command has ended.
	Awaited bool
}

// Watcher watches the command of `forgeyard run`, `effect` or `once`, until none of its processes
// is left. It follows the timeline by the clock of this process, because the sidecar may be dead
// or paused.
type Watcher struct {
	// Group is nil for a command on another machine.
	Group   *supervise.Group
	Clock   clock.Clock
	Say     func(format string, args ...any)
	Signals <-chan os.Signal
	// Hold is zero if the command needs none.
	Hold     Holding
	Timeline Timeline
	// AbortTime is how much later than the processes of the command this one may get SIGTERM. See FindAbortTime.
	AbortTime time.Duration
	// FindFence is called only if the command has left processes behind.
	FindFence     func() leftover.Fence
	LeftoverRules leftover.Rules

	// say is like Say, but never blocks.
	say      func(format string, args ...any)
	cancel   cancellation
	progress stoprule.Progress
	// unfinishedWork becomes Ending.UnfinishedWork.
	unfinishedWork string

	frozen bool
	// frozenAt is when the present freeze began, and isFreezeAnnounced says that the user was told of it.
	frozenAt          boottime.Instant
	isFreezeAnnounced bool
	// Asked names the signal that asked the command to end, or is empty.
	Asked string
	// Termed is true if the command was told to end because of the deadline.
	Termed bool
	// overdue is true if that deadline is a limit of a lease that is still confirmed.
	overdue bool
	// yields is true if the command was told to end because a newer run replaces this one.
	yields bool
	// Lost is true if the command was killed because the hold had ended.
	Lost bool
	// Killed is true if the command was killed, for that reason or after repeated signals, and had not ended by
	// itself a moment before.
	Killed bool
}

// Watch blocks until no process of the command is left.
func (w *Watcher) Watch() {
	var flush func()
	w.say, flush = QueueMessages(w.Say)
	defer flush()
	defer w.reportLatePause()
	timer := w.Clock.NewTimer(w.Timeline.timeUntilNextAction(w.Clock.Boot()))
	defer timer.Stop()
	exited := w.Group.Exited()
	var over <-chan struct{}
	if w.Hold.Ctx != nil {
		over = w.Hold.Ctx.Done()
	}
	for !w.applyDueActions() {
		timer.Reset(w.Timeline.timeUntilNextAction(w.Clock.Boot()))
		select {
		case <-w.Group.Done():
			w.forwardPendingSignals()
			w.noteKillBySidecar()
			w.noteEnd(exited == nil)
			return
		case <-exited:
			w.forwardPendingSignals()
			w.noteKillBySidecar()
			w.noteExit()
			exited = nil
		case <-w.Group.Interrupts():
			w.noteInterrupt()
		case s := <-w.Signals:
			w.forwardSignal(s.(syscall.Signal))
		case e := <-w.Hold.Events:
			w.UpdateHold(e)
		case <-over:
			over = w.handleHoldEnd()
		case <-w.Group.StoppedInBackground():
			w.say("the command needs the terminal, and is stopped until this job is in the foreground: use `fg`")
		case <-timer.C():
		}
	}
}

// noteKillBySidecar counts a command as killed with its hold if KILL has ended it, and the hard
// deadline has passed. The sidecar does that while this process is paused, and when a suspended hold is lost.
func (w *Watcher) noteKillBySidecar() {
	mayBeKilled := w.Group.Code() == shell.CodeOfSignal(syscall.SIGKILL) || w.Timeline.outlived != 0
	if w.Timeline.exited == 0 && mayBeKilled && hasPassed(w.Timeline.Hold.Deadline, w.Clock.Boot()) {
		w.Lost, w.Killed = true, true
	}
}

// UpdateHold takes the latest state of the hold. An event without times keeps the former ones, with
// their reason.
func (w *Watcher) UpdateHold(e client.Event) {
	if e.State == ownership.Lost {
		w.terminateIfEndedEarly(e.Reason, e.Successor)
	}
	if e.State == ownership.Releasing && w.Hold.Awaited { // another process has released the hold, and waits for the command
		w.Timeline.killNow = true
	}
	last := w.Timeline.Hold
	if e.Deadline == 0 {
		e.UncertainAt = last.UncertainAt
		e.KillAt = last.KillAt
		e.Deadline = last.Deadline
		e.EndsAt = last.EndsAt
		e.EndsWhy = last.EndsWhy
		e.GraceUntil = last.GraceUntil
	}
	w.Timeline.Hold = e
}

// handleHoldEnd returns the channel to wait on next. A command that a newer run replaces has until
// the end of the lease.
func (w *Watcher) handleHoldEnd() <-chan struct{} {
	if lost, ok := errors.AsType[*client.LostError](context.Cause(w.Hold.Ctx)); ok {
		w.terminateIfEndedEarly(ownership.Reason(lost.Reason), lost.Successor)
	}
	if w.Timeline.endBy != 0 {
		return nil
	}
	by := supersededError(w.Hold.Ctx)
	if by == nil || w.yields {
		w.Timeline.killNow = true
		return nil
	}
	if w.Timeline.exited == 0 {
		w.yieldTo(by)
	}
	return w.Hold.Ended
}

// yieldTo tells the command to end for a newer run. One that may clean up gets a single signal, so that
// what it starts for that is left alone.
func (w *Watcher) yieldTo(by *client.SupersededError) {
	w.yields = true
	w.say("%s is superseded by %s: TERM to the command", by.Scope, lease.HolderOf(by.By))
	switch {
	case !by.MayCleanUp || w.Group == nil:
		w.Timeline.terminating = true
	case !w.Timeline.isCancelled():
		w.cancelCommand(syscall.SIGTERM)
	}
}

// terminateIfEndedEarly gives the command TERM and its kill grace when the authority has ended the lease
// early. That is safe until the last deadline from before the loss: a node that is cut off acts as long.
func (w *Watcher) terminateIfEndedEarly(why ownership.Reason, successor *lease.Summary) {
	t, now := &w.Timeline, w.Clock.Boot()
	early := successor == nil && (why == ownership.Revoked || why == ownership.SiteUnconfirmed)
	if !early || !w.Hold.Awaited || t.endBy != 0 || t.mustKillNow() || t.pause.isActive() || t.exited != 0 || !now.Before(t.Hold.Deadline) {
		return
	}
	t.endBy = min(now.Add(t.killGrace()), t.Hold.Deadline)
	t.terminating = true
	w.Termed = true
	w.say("the authority has ended the lease of %s: TERM to the command, KILL in %s", w.Hold.Scopes, t.endBy.Sub(now).Round(time.Millisecond))
}

// supersededError returns the error that names the newer holder, or nil if there is none.
func supersededError(hold context.Context) *client.SupersededError {
	by, _ := errors.AsType[*client.SupersededError](context.Cause(hold))
	return by
}

// forwardSignal also resumes a frozen command for a signal that asks it to end. After a command
// that has ended by itself, such a signal kills what it left behind.
func (w *Watcher) forwardSignal(s syscall.Signal) {
	why, ends := DescribeStopSignal(s)
	if !ends {
		w.Group.Forward(s)
		return
	}
	if w.Timeline.exited != 0 {
		w.noteSignalAfterExit(s)
		w.Timeline.killNow = true
		return
	}
	if w.AbortTime > 0 && s == syscall.SIGTERM && w.Asked == "" { // the command has outlasted the abort of its children
		w.addAbortTimes()
	}
	if w.Timeline.pause.isActive() {
		w.onStopSignalWhilePaused()
	}
	w.Asked = cmp.Or(w.Asked, why)
	w.cancelCommand(s)
}

// forwardPendingSignals takes the signals that have come together with the end of the command. systemd signals all
// processes of a unit, so the command can exit before this process has read its own signal.
func (w *Watcher) forwardPendingSignals() {
	for len(w.Signals) > 0 {
		w.forwardSignal((<-w.Signals).(syscall.Signal))
	}
}

// DescribeStopSignal reports whether a signal asks a command to end, and says so for users.
func DescribeStopSignal(s os.Signal) (why string, ends bool) {
	if !stoprule.IsCancel(s) {
		return "", false
	}
	return "it was told to end by " + unix.SignalName(s.(syscall.Signal)), true
}

// applyDueActions freezes, terminates or kills the command. It reports whether no process is left.
func (w *Watcher) applyDueActions() (gone bool) {
	now := w.Clock.Boot()
	w.updateGracePause(now)
	w.delayForStartingLeftovers(now)
	due := w.Timeline.actionsDueAt(now)
	if due.kill {
		if w.Timeline.exited == 0 {
			w.Lost = true
		}
		select {
		case <-w.commandEnded():
			w.noteKillBySidecar()
		default:
			w.Killed = true
		}
		w.killAllProcesses(now)
		return true
	}
	if !w.Termed && !w.Timeline.pause.isActive() && w.Timeline.exited == 0 && hasPassed(w.Timeline.sigtermTime(), now) {
		w.warnOfTermination(now)
	}
	if due.term {
		w.terminateAll()
	} else {
		w.terminateUntold(now)
	}
	w.setCommandFrozen(due.freeze)
	return false
}

// terminateAll sends one round of TERM.
func (w *Watcher) terminateAll() {
	if !w.Timeline.terminating && w.Timeline.exited != 0 {
		w.reportLeftovers()
	}
	w.Timeline.terminating = true
	at := w.Clock.Now()
	if w.Group.Terminate() {
		w.progress.NoteTerm()
		w.reportTermination(at)
		w.noteProcessesEnded(at)
	}
}

// warnOfTermination says why the command is told to end before the deadline.
func (w *Watcher) warnOfTermination(now boottime.Instant) {
	w.Termed, w.overdue = true, w.Timeline.isHoldConfirmed(now)
	what := "cannot be confirmed"
	if w.overdue {
		what = "reaches the end of its lease"
	}
	w.say("%s %s (%s): TERM to the command, KILL in %s", w.Hold.Scopes, what, w.nonRenewalReason(), max(w.Timeline.Hold.Deadline.Sub(now), 0).Round(time.Millisecond))
}

// nonRenewalReason returns the reason for which the lease is not renewed, also if the sidecar gave none.
func (w *Watcher) nonRenewalReason() string {
	if w.overdue {
		return cmp.Or(w.Timeline.Hold.EndsWhy, "held for as long as the policy allows")
	}
	// A sidecar that gives no reason may have stalled itself, so the authority is not blamed.
	return cmp.Or(w.Timeline.Hold.Detail, "the sidecar has reported no renewal in time")
}

// setCommandFrozen freezes or resumes the command. A frozen process handles TERM when it resumes.
func (w *Watcher) setCommandFrozen(freeze bool) {
	switch {
	case freeze && !w.frozen:
		w.frozen = true
		w.frozenAt = w.Clock.Boot()
		w.announceFreezeIfDue()
		w.Group.Freeze()
	case freeze:
		w.announceFreezeIfDue()
	case w.frozen:
		if w.isFreezeAnnounced && !w.Timeline.terminating && !w.Timeline.leaving {
			w.say("%s is confirmed: the command continues", w.Hold.Scopes)
		}
		w.frozen = false
		w.isFreezeAnnounced = false
		w.Group.Thaw()
	}
}

// announceFreezeIfDue keeps a false alarm out of the job's log. That ends after a round trip.
func (w *Watcher) announceFreezeIfDue() {
	now := w.Clock.Boot()
	isBrief := w.Timeline.hasOnlyAlarm(now) && now.Sub(w.frozenAt) < frozenCheckInterval
	if w.isFreezeAnnounced || isBrief {
		return
	}
	w.isFreezeAnnounced = true
	w.say("%s cannot be confirmed (%s): the command is paused until it is", w.Hold.Scopes, w.nonRenewalReason())
}

// killWarningDelay is how long killed processes may take to end before the user is
// told. On a busy machine several seconds are normal.
const killWarningDelay = 5 * time.Second

// killAllProcesses ends all processes of the command and returns when none is left. Without a
// cgroup it cannot end those of other users, and waits for them.
func (w *Watcher) killAllProcesses(now boottime.Instant) {
	late := time.AfterFunc(killWarningDelay, func() {
		if left := w.Group.RemainingPIDs(); len(left) > 0 {
			w.say("processes %v have not ended %s after KILL; end them by hand if they run as another user. %s is released when they are gone", left, killWarningDelay, w.Hold.Scopes)
		}
	})
	defer late.Stop()
	if w.Timeline.exited != 0 && !w.hasLeaseEnded(now) { // else nothing may delay the KILL
		w.inspectLeftovers()
	}
	at := w.Clock.Now()
	if names := w.Group.Kill(); names != "" {
		w.noteProcessesEnded(at)
		w.say("KILL to %s: %s", names, w.killReason(now))
	}
}

func (w *Watcher) killReason(now boottime.Instant) string {
	switch {
	case w.progress.IsKillAsked():
		return "further signals ask to end the cancelled command"
	case w.Timeline.pause.cancelled:
		return "a second signal asks to end the paused command"
	case w.Timeline.exited == 0 || w.hasLeaseEnded(now):
		return "the lease of " + w.Hold.Scopes + " has ended"
	case w.Timeline.killNow:
		return "the command has ended, and a signal asks to end what it left behind"
	}
	return "left behind by the command, and still running after TERM"
}

func (w *Watcher) hasLeaseEnded(now boottime.Instant) bool {
	isHoldOver := w.Hold.Ctx != nil && w.Hold.Ctx.Err() != nil
	return isHoldOver || hasPassed(w.Timeline.Hold.Deadline, now)
}

// StoreLatestEvent returns a callback that replaces the event in a channel of capacity one. Events
// must come from one goroutine.
func StoreLatestEvent(events chan client.Event) func(client.Event) {
	return func(e client.Event) {
		select {
		case <-events:
		default:
		}
		events <- e
	}
}

// UnconfirmedError says that the command was told to end in time, and did.
type UnconfirmedError struct {
	held, Reason, what, detail string
}

func (e *UnconfirmedError) Error() string {
	return fmt.Sprintf("%s %s (%s): the command got TERM before the hard deadline, and has ended", e.held, e.what, e.detail)
}

// FormatToken returns the text of a fencing token. It is empty for a shared lease, which has none.
func FormatToken(token epoch.Epoch) string {
	if token == 0 {
		return ""
	}
	return token.String()
}

// Verdict returns why the exit code of the command is not that of its work: the *client.LostError
// of the hold, an *UnconfirmedError if the command ended before the loss, or a
// *client.SupersededError if a newer run replaces this one.
func (w *Watcher) Verdict() error {
	over := w.Hold.Ctx.Err() != nil && (w.yields || supersededError(w.Hold.Ctx) == nil) // else it ended before it was told to
	if w.Lost || over || w.Timeline.endBy != 0 {
		return w.holdLossError()
	}
	if !w.Termed {
		return nil
	}
	held := ownership.FormatHeldScope(w.Hold.Scope, w.Hold.Epoch)
	e := &UnconfirmedError{held: held, what: "could not be confirmed", detail: w.nonRenewalReason()}
	e.Reason = string(cmp.Or(w.Timeline.Hold.Reason, ownership.AuthorityUnreachable))
	if w.overdue {
		e.what, e.Reason = "came to its end", string(ownership.Expired)
	}
	return e
}

// holdLossError returns why the hold has ended. A superseded hold that was not released in time counts as
// lost.
func (w *Watcher) holdLossError() error {
	last, cause := w.Timeline.Hold, context.Cause(w.Hold.Ctx)
	lost := &client.LostError{Scope: w.Hold.Scope, Epoch: uint64(w.Hold.Epoch)}
	switch {
	case errors.As(cause, &lost):
	case last.State == ownership.Lost: // the cause is the newer run, or comes a moment later
		lost.Reason = string(last.Reason)
		lost.Detail = last.Detail
		lost.Successor = last.Successor
		if w.yields {
			lost.Reason = string(ownership.Superseded)
		}
	case last.State == ownership.Releasing:
		lost.Reason, lost.Detail = string(last.Reason), "another process has released it"
	case cause != nil:
		return cause
	case w.Timeline.pause.isActive():
		lost.Reason, lost.Detail = string(ownership.Expired), "the paused command was killed without a confirmation"
	default: // this clock was the first to notice
		lost.Reason, lost.Detail = string(ownership.Expired), "the hard deadline passed without a confirmation"
		if last.Reason == ownership.SiteWaits {
			lost.Detail += ": " + last.Detail
		}
	}
	if lost.Reason == string(ownership.Expired) && w.Termed && w.overdue { // the library does not know why there was a deadline
		known := *lost
		known.Detail = "it has reached its end time: " + w.nonRenewalReason()
		return &known
	}
	return lost
}
