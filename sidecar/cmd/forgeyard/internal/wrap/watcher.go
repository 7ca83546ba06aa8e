//go:build linux

package wrap

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// Holding is the hold that a wrapped command works under.
type Holding struct {
	Scopes string // all names, for people
	Scope  string // the first one
	Epoch  epoch.Epoch
	Events <-chan client.Event
	Ctx    context.Context // ends when the command must end; the cause says why
	Ended  <-chan struct{} // nothing is held any more
}

// Watcher watches the command of `forgeyard run`, `effect` or `once`, until none of its processes
// is left. It follows the timeline by the clock of this process, because the sidecar may be dead
// or paused.
type Watcher struct {
	Group   *supervise.Group
	Clock   clock.Clock
	Say     func(format string, args ...any)
	Signals <-chan os.Signal
	Hold    Holding // the zero value: the command needs none
	Line    Timeline

	say     func(format string, args ...any) // is Say, and never blocks
	frozen  bool
	Asked   string // which signal asked the command to end; empty: none
	Termed  bool   // the command was told to end because of the deadline
	overdue bool   // that deadline is a limit of the lease, which is confirmed
	yields  bool   // the command was told to end because a newer run replaces this one
	Lost    bool   // it was killed because the hold had ended
	Killed  bool   // and had not ended by itself a moment before
}

// Watch blocks until no process of the command is left.
func (w *Watcher) Watch() {
	var flush func()
	w.say, flush = queueMessages(w.Say)
	defer flush()
	timer := w.Clock.NewTimer(w.Line.next(w.Clock.Boot()))
	defer timer.Stop()
	exited := w.Group.Exited()
	var over <-chan struct{}
	if w.Hold.Ctx != nil {
		over = w.Hold.Ctx.Done()
	}
	for !w.act() {
		timer.Reset(w.Line.next(w.Clock.Boot()))
		select {
		case <-w.Group.Done():
			return
		case <-exited:
			exited, w.Line.exited = nil, w.Clock.Boot()
		case s := <-w.Signals:
			w.forward(s.(syscall.Signal))
		case e := <-w.Hold.Events:
			w.See(e)
		case <-over:
			over = w.leave()
		case <-w.Group.StoppedInBackground():
			w.say("the command needs the terminal, and is stopped until this job is in the foreground: use `fg`")
		case <-timer.C():
		}
	}
}

// See takes the latest state of the hold. An event without times keeps the former ones, with
// their reason.
func (w *Watcher) See(e client.Event) {
	if last := w.Line.Hold; e.Deadline == 0 {
		e.UncertainAt, e.KillAt, e.Deadline = last.UncertainAt, last.KillAt, last.Deadline
		e.EndsAt, e.EndsWhy = last.EndsAt, last.EndsWhy
	}
	w.Line.Hold = e
}

// leave begins the end of the hold. It returns the channel that tells of the next step. A command
// that a newer run replaces has until the end of the lease.
func (w *Watcher) leave() <-chan struct{} {
	by := superseded(w.Hold.Ctx)
	if by == nil || w.yields {
		w.Line.over = true
		return nil
	}
	if w.Line.exited == 0 {
		w.yields, w.Line.told = true, true
		w.say("%s is superseded by %s: TERM to the command", by.Scope, lease.HolderOf(by.By))
	}
	return w.Hold.Ended
}

// superseded returns the error that names the newer holder, or nil if there is none.
func superseded(hold context.Context) *client.SupersededError {
	var by *client.SupersededError
	errors.As(context.Cause(hold), &by)
	return by
}

// forward hands a signal on. The command handles one that asks it to end at once, frozen or not.
// After the end of the command, such a signal ends what it left behind.
func (w *Watcher) forward(s syscall.Signal) {
	why, ends := ToldBy(s)
	if ends && w.Line.exited != 0 {
		w.Line.over = true
		return
	}
	w.Group.Forward(s)
	if ends {
		w.Asked, w.Line.leaving = cmp.Or(w.Asked, why), true
	}
}

// ToldBy reports whether a signal asks a command to end, and says so for people.
func ToldBy(s os.Signal) (why string, ends bool) {
	ends = slices.Contains([]os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}, s)
	return "it was told to end by " + strings.ToLower(s.String()), ends
}

// act does what is due. It reports whether no process is left.
func (w *Watcher) act() (gone bool) {
	now := w.Clock.Boot()
	due := w.Line.at(now)
	if due.kill {
		w.Lost = w.Line.exited == 0
		select {
		case <-w.Group.Exited():
		default:
			w.Killed = true
		}
		w.kill(now)
		return true
	}
	if !w.Termed && w.Line.exited == 0 && passed(w.Line.termAt(), now) {
		w.warn(now)
	}
	if due.term {
		if !w.Line.told && w.Line.exited != 0 {
			w.sayLeft()
		}
		w.Line.told = true
		w.Group.Terminate()
	}
	w.pause(due.freeze)
	return false
}

// warn says why the command is told to end before the deadline.
func (w *Watcher) warn(now boottime.Instant) {
	w.Termed, w.overdue = true, w.Line.certain(now)
	what := "cannot be confirmed"
	if w.overdue {
		what = "reaches the end of its lease"
	}
	w.say("%s %s (%s): TERM to the command, KILL in %s", w.Hold.Scopes, what, w.doubt(), max(w.Line.Hold.Deadline.Sub(now), 0).Round(time.Millisecond))
}

// sayLeft names the processes that outlive a command that has ended.
func (w *Watcher) sayLeft() {
	if names := w.Group.Names(); names != "" {
		w.say("the command left processes behind, which are ended with it: %s. Start services with the service manager", names)
	}
}

// doubt returns the reason for which the lease is not renewed, also if the sidecar gave none.
func (w *Watcher) doubt() string {
	if w.overdue {
		return cmp.Or(w.Line.Hold.EndsWhy, "held for as long as the policy allows")
	}
	return cmp.Or(w.Line.Hold.Detail, "not confirmed by the authority in time")
}

// pause freezes or resumes the command. A frozen process handles TERM when it resumes.
func (w *Watcher) pause(freeze bool) {
	if freeze == w.frozen {
		return
	}
	w.frozen = freeze
	if freeze {
		w.say("%s cannot be confirmed (%s): the command is paused until it is", w.Hold.Scopes, w.doubt())
		w.Group.Freeze()
		return
	}
	if !w.Line.told && !w.Line.leaving {
		w.say("%s is confirmed: the command continues", w.Hold.Scopes)
	}
	w.Group.Thaw()
}

// patienceOfKill is how long killed processes may take to end before the user is
// told. On a busy machine several seconds are normal.
const patienceOfKill = 5 * time.Second

// kill ends all processes of the command and returns when none is left. Without a
// cgroup it cannot end those of other users, and waits for them.
func (w *Watcher) kill(now boottime.Instant) {
	late := time.AfterFunc(patienceOfKill, func() {
		if left := w.Group.RemainingPIDs(); len(left) > 0 {
			w.say("processes %v have not ended %s after KILL; end them by hand if they run as another user. %s is released when they are gone", left, patienceOfKill, w.Hold.Scopes)
		}
	})
	defer late.Stop()
	if names := w.Group.Kill(); names != "" {
		w.say("KILL to %s: %s", names, w.whyKilled(now))
	}
}

func (w *Watcher) whyKilled(now boottime.Instant) string {
	switch {
	case w.Line.exited == 0 || passed(w.Line.Hold.Deadline, now) || w.Hold.Ctx != nil && w.Hold.Ctx.Err() != nil:
		return "the lease of " + w.Hold.Scopes + " has ended"
	case w.Line.over:
		return "the command has ended, and a signal asks to end what it left behind"
	}
	return "left behind by the command, and still running after TERM"
}

// Latest keeps the newest event in a channel of one place. Events come from one
// goroutine.
func Latest(events chan client.Event) func(client.Event) {
	return func(e client.Event) {
		select {
		case <-events:
		default:
		}
		events <- e
	}
}
