//go:build linux

package wrap

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// endReportTimeout is how long a job may take to report its end after its last permit.
const endReportTimeout = 3 * time.Second

// RemoteJob is the job of `forgeyard run --via`. *via.Server implements it.
type RemoteJob interface {
	State() via.JobState
	Changed() <-chan struct{}
	SendPermit(via.Permit)
}

// permit is a via.Permit on the clock of this machine. The zero value says that none was given.
type permit struct {
	termAt    boottime.Instant
	killAt    boottime.Instant
	isRevoked bool
	// pingAt is the arrival of the ping from which it counts.
	pingAt boottime.Instant
}

// nextPermit returns what the command may do now. Only a confirmed hold gives it more time. A hold that somebody else
// has released is still renewed, while the sidecar waits for the permits from before.
func (t Timeline) nextPermit(given permit, now boottime.Instant) permit {
	next := given
	next.termAt = t.sigtermTime()
	next.killAt = t.sigkillTime()
	isConfirmed := t.Hold.State == ownership.Owned && t.isHoldConfirmed(now)
	if !isConfirmed {
		next.termAt = min(next.termAt, given.termAt)
		next.killAt = min(next.killAt, given.killAt)
	}
	if t.mustKillNow() {
		next.killAt = min(given.killAt, now)
	}
	next.isRevoked = t.terminating || t.mustKillNow()
	return next
}

// countFrom returns p for a job. The ping was sent before it arrived, so the job's times are never later than ours.
func (p permit) countFrom(ping time.Duration) via.Permit {
	return via.Permit{Ping: ping, TermAfter: p.termAt.Sub(p.pingAt), KillAfter: p.killAt.Sub(p.pingAt), IsRevoked: p.isRevoked}
}

// WatchRemote is Watch for a command on another machine. The watcher has no Group. It returns the end that the job has
// reported, or nil if the longest permit is over without a report. In both cases the command has ended. The end of the
// connection shows nothing, because the command outlives it.
func (w *Watcher) WatchRemote(job RemoteJob) *via.End {
	w.say = w.Say
	timer := w.Clock.NewTimer(maxSleep)
	defer timer.Stop()
	over := w.Hold.Ctx.Done()
	var given permit
	var latestKillAt boottime.Instant // of all permits, because a shorter one may not have arrived
	for {
		state := job.State()
		now := w.Clock.Boot()
		w.noteRemoteStops(state.Stops)
		if state.End != nil {
			w.noteRemoteEnd(*state.End, now)
			return state.End
		}
		if latestKillAt == 0 && w.preventsStart(state) {
			return &via.End{}
		}
		if !state.IsGone {
			given = w.renewPermit(job, state, given, now)
		}
		latestKillAt = max(latestKillAt, given.killAt)
		if latestKillAt != 0 {
			giveUpAt := latestKillAt.Add(endReportTimeout)
			if hasPassed(giveUpAt, now) {
				return nil
			}
			timer.Reset(giveUpAt.Sub(now))
		}
		select {
		case <-job.Changed():
		case <-timer.C():
		case e := <-w.Hold.Events:
			w.UpdateHold(e)
		case <-over:
			over = w.handleHoldEnd()
		case s := <-w.Signals:
			if why, ends := DescribeStopSignal(s); ends && !w.Timeline.terminating {
				w.Timeline.terminating = true
				w.say("the run beside the sidecar ends, because %s: TERM to the command", why)
			}
		}
	}
}

func (w *Watcher) preventsStart(state via.JobState) bool {
	isOver := w.Timeline.terminating || w.Timeline.mustKillNow()
	return isOver || state.IsGone
}

// renewPermit sends a permit if the times have changed, and returns the one that the job has then. It gives more time
// only to a job that has pinged since the last one. It never repeats a deadline with a later ping, because this
// machine may have been paused in between.
func (w *Watcher) renewPermit(job RemoteJob, state via.JobState, given permit, now boottime.Instant) permit {
	next := w.Timeline.nextPermit(given, now)
	if state.LastPingAt == given.pingAt {
		next.termAt = min(next.termAt, given.termAt)
		next.killAt = min(next.killAt, given.killAt)
	}
	if next == given {
		return given
	}
	next.pingAt = state.LastPingAt
	job.SendPermit(next.countFrom(state.LastPing))
	return next
}

// noteRemoteStops records those that are new.
func (w *Watcher) noteRemoteStops(all []via.ReceivedStop) {
	for _, stop := range all[len(w.cancel.times):] {
		if len(w.cancel.times) == 0 {
			w.cancel.isAfterFailure = stop.IsAfterFailure
		}
		if !stop.IsAfterFailure {
			w.reportTermination(stop.At)
		}
		w.cancel.times = append(w.cancel.times, stop.At)
	}
}

func (w *Watcher) noteRemoteEnd(end via.End, now boottime.Instant) {
	t := &w.Timeline
	w.cancel.exitedAt = w.Clock.Now()
	w.noteCancelByOthers(end.Code)
	w.Killed = end.WasKilled
	w.Lost = end.HasExpired
	if end.WasTerminated && !t.terminating {
		isAtLimit := t.Hold.EndsAt != 0 && !t.Hold.UncertainAt.Before(t.Hold.KillAt)
		w.Termed = true
		w.overdue = isAtLimit && t.isHoldConfirmed(now)
		t.Hold.Detail = cmp.Or(t.Hold.Detail, "no renewal has reached the job in time")
	}
}
