//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	"github.com/forgeyard/concurrency/sidecar/internal/supervise"
)

// holding is the hold that a wrapped command works under.
type holding struct {
	scopes string // all names, for people
	scope  string // the first one
	epoch  epoch.Epoch
	events <-chan client.Event
	ctx    context.Context // ends when the command must end; the cause says why
	ended  <-chan struct{} // nothing is held any more
}

// watcher watches the command of `forgeyard run`, `effect` or `once`, until none of its processes
// is left. It follows the timeline by the clock of this process, because the sidecar may be dead
// or paused.
type watcher struct {
	group   *supervise.Group
	clock   clock.Clock
	say     func(format string, args ...any)
	signals <-chan os.Signal
	hold    holding // the zero value: the command needs none
	line    timeline

	frozen  bool
	asked   string // which signal asked the command to end; empty: none
	termed  bool   // the command was told to end because of the deadline
	overdue bool   // that deadline is a limit of the lease, which is confirmed
	yields  bool   // the command was told to end because a newer run replaces this one
	lost    bool   // it was killed because the hold had ended
	killed  bool   // and had not ended by itself a moment before
}

// watch blocks until no process of the command is left.
func (w *watcher) watch() {
	timer := w.clock.NewTimer(w.line.next(w.clock.Boot()))
	defer timer.Stop()
	exited := w.group.Exited()
	var over <-chan struct{}
	if w.hold.ctx != nil {
		over = w.hold.ctx.Done()
	}
	for !w.act() {
		timer.Reset(w.line.next(w.clock.Boot()))
		select {
		case <-w.group.Done():
			return
		case <-exited:
			exited, w.line.exited = nil, w.clock.Boot()
		case s := <-w.signals:
			w.forward(s.(syscall.Signal))
		case e := <-w.hold.events:
			w.see(e)
		case <-over:
			over = w.leave()
		case <-timer.C():
		}
	}
}

// see takes the latest state of the hold. An event without times keeps the former ones, with
// their reason.
func (w *watcher) see(e client.Event) {
	if last := w.line.hold; e.Deadline == 0 {
		e.UncertainAt, e.KillAt, e.Deadline = last.UncertainAt, last.KillAt, last.Deadline
		e.EndsAt, e.EndsWhy = last.EndsAt, last.EndsWhy
	}
	w.line.hold = e
}

// leave begins the end of the hold. It returns the channel that tells of the next step. A command
// that a newer run replaces has until the end of the lease.
func (w *watcher) leave() <-chan struct{} {
	by := superseded(w.hold.ctx)
	if by == nil || w.yields {
		w.line.over = true
		return nil
	}
	if w.line.exited == 0 {
		w.yields, w.line.told = true, true
		w.say("%s is superseded by %s: TERM to the command", by.Scope, lease.HolderOf(by.By))
	}
	return w.hold.ended
}

// superseded returns the error that names the newer holder, or nil if there is none.
func superseded(hold context.Context) *client.SupersededError {
	var by *client.SupersededError
	errors.As(context.Cause(hold), &by)
	return by
}

// forward hands a signal on. The command handles one that asks it to end at once, frozen or not.
// After the end of the command, such a signal ends what it left behind.
func (w *watcher) forward(s syscall.Signal) {
	why, ends := toldBy(s)
	if ends && w.line.exited != 0 {
		w.line.over = true
		return
	}
	w.group.Forward(s)
	if ends {
		w.asked, w.line.leaving = cmp.Or(w.asked, why), true
	}
}

// toldBy reports whether a signal asks a command to end, and says so for people.
func toldBy(s os.Signal) (why string, ends bool) {
	ends = slices.Contains([]os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}, s)
	return "it was told to end by " + strings.ToLower(s.String()), ends
}

// act does what is due. It reports whether no process is left.
func (w *watcher) act() (gone bool) {
	now := w.clock.Boot()
	due := w.line.at(now)
	if due.kill {
		w.lost = w.line.exited == 0
		select {
		case <-w.group.Exited():
		default:
			w.killed = true
		}
		w.kill()
		return true
	}
	if !w.termed && w.line.exited == 0 && passed(w.line.termAt(), now) {
		w.warn(now)
	}
	if due.term {
		if !w.line.told && w.line.exited != 0 && w.asked == "" {
			w.sayLeft()
		}
		w.line.told = true
		w.group.Terminate()
	}
	w.pause(due.freeze)
	return false
}

// warn says why the command is told to end before the deadline.
func (w *watcher) warn(now boottime.Instant) {
	w.termed, w.overdue = true, w.line.certain(now)
	what := "cannot be confirmed"
	if w.overdue {
		what = "reaches the end of its lease"
	}
	w.say("%s %s (%s): TERM to the command, KILL in %s", w.hold.scopes, what, w.doubt(), max(w.line.hold.Deadline.Sub(now), 0).Round(time.Millisecond))
}

// sayLeft names the processes that outlive a command that ended by itself.
func (w *watcher) sayLeft() {
	var names []string
	for _, pid := range w.group.Left() {
		if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); err == nil { // else it ended by itself
			names = append(names, fmt.Sprintf("%s (%d)", strings.TrimSpace(string(name)), pid))
		}
	}
	if len(names) > 0 {
		w.say("the command left processes behind, which are ended with it: %s. Start services with the service manager", strings.Join(names, ", "))
	}
}

// doubt returns the reason for which the lease is not renewed, also if the sidecar gave none.
func (w *watcher) doubt() string {
	if w.overdue {
		return cmp.Or(w.line.hold.EndsWhy, "held for as long as the policy allows")
	}
	return cmp.Or(w.line.hold.Detail, "not confirmed by the authority in time")
}

// pause freezes or resumes the command. A frozen process handles TERM when it resumes.
func (w *watcher) pause(freeze bool) {
	if freeze == w.frozen {
		return
	}
	w.frozen = freeze
	if freeze {
		w.say("%s cannot be confirmed (%s): the command is paused until it is", w.hold.scopes, w.doubt())
		w.group.Freeze()
		return
	}
	if !w.line.told && !w.line.leaving {
		w.say("%s is confirmed: the command continues", w.hold.scopes)
	}
	w.group.Thaw()
}

// patienceOfKill is how long killed processes may take to end before the user is
// told. On a busy machine several seconds are normal.
const patienceOfKill = 5 * time.Second

// kill ends all processes of the command and returns when none is left. Without a
// cgroup it cannot end those of other users, and waits for them.
func (w *watcher) kill() {
	late := time.AfterFunc(patienceOfKill, func() {
		if left := w.group.Left(); len(left) > 0 {
			w.say("processes %v have not ended %s after KILL; end them by hand if they run as another user. %s is released when they are gone", left, patienceOfKill, w.hold.scopes)
		}
	})
	defer late.Stop()
	w.group.Kill()
}
