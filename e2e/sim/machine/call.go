package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// retryAfter is the pause of a job after a call that the gate has refused.
const retryAfter = 700 * time.Millisecond

// call is one request of a job through the proxy.
type call struct {
	*process
	job    *Job
	permit gate.Permit
	grant  *judge.Grant
	id     string
	sentAt time.Duration // of its last byte; zero: none has left
	slept  bool          // the machine has slept since it began
	isKept bool          // it has outlasted a suspension
	uncut  func()

	wasPaused bool // a hypervisor has paused the machine since it began
}

// waitingCall is a request that waits in the proxy until its hold is confirmed or has ended.
type waitingCall struct {
	job *Job
	key ownership.Key
}

// forwardCall admits a call, records its intent, and sends it.
func (p *process) forwardCall(j *Job, key ownership.Key) {
	permit, refused := p.gate.Admit(key)
	if refused.MayWait() {
		p.waiting = append(p.waiting, waitingCall{j, key})
		return
	}
	if refused != nil {
		j.actor.After(retryAfter, j.pauseAfterCall)
		return
	}
	p.checkJobFence(j, key)
	t := permit.Term()
	c := &call{process: p, job: j, permit: permit, grant: p.judge.Grant(t.Lease, t.Epoch), id: p.dice.ULID(p.clocks.Now())}
	if hasToken := t.Grant.Fence != ownership.FenceNone; hasToken && c.grant.IsShared() {
		p.judge.Break("shared", "%s sends a fencing token under %s, which is shared", j, c.grant)
	}
	j.noteDoubt()
	p.calls = append(p.calls, c)
	intent := effect.Effect{
		ID:        c.id,
		Key:       c.id,
		Lease:     t.Lease,
		Scope:     t.Scope,
		Epoch:     t.Epoch,
		Provider:  "cloud",
		Operation: "write",
		Safety:    effect.ManualOnly,
		State:     effect.Started,
	}
	if j.plan.Raw {
		intent.Key = ""
		intent.Stream = true
		intent.UnknownCause = effect.CauseConnection
	}
	p.journal.recordIntent(intent, c)
}

// wakeWaitingCalls follows each change of the gate. A call whose job has exited is dropped.
func (p *process) wakeWaitingCalls() {
	if len(p.waiting) == 0 {
		return
	}
	p.After(0, func() {
		woken := p.waiting
		p.waiting = nil
		for _, c := range woken {
			if c.job.actor.Dead() {
				continue
			}
			if p.watch.admits(c.key) {
				p.notes.Count(story.CallWaited)
			}
			p.forwardCall(c.job, c.key)
		}
	})
}

func (c *call) send(err error) {
	refused := c.permit.Check()
	if err == nil && refused.MayWait() {
		c.recordOutcome(effect.Failed)
		c.waiting = append(c.waiting, waitingCall{c.job, c.permit.Key()})
		return
	}
	if err != nil || refused != nil {
		c.end(effect.Failed)
		return
	}
	c.Calls++
	c.notes.Say("%s sends a call under %s", c.job, c.grant)
	c.watch.checkConfirmed(c)
	c.permit.AddSentWrites(1)
	c.grant.NoteSent()
	if c.job.plan.Raw {
		c.grant.BeganRemoteWork(c.id)
	} else {
		c.grant.Began(c.id)
	}
	takes := c.job.plan.Each + time.Millisecond
	c.sentAt = c.agenda.Now() + takes
	c.slept = false
	c.wasPaused = false
	if c.job.plan.Short {
		c.sentAt = c.agenda.Now() + time.Millisecond
	}
	c.After(takes, func() { c.end(effect.Succeeded) })
	c.cutWithHold()
	c.job.actor.After(0, c.job.onCallSent)
}

// cutWithHold cuts the call with its hold. If it has left in full, the gate decides whether it outlasts a suspension.
func (c *call) cutWithHold() {
	stopAtLoss := c.gate.OnLoss(c.permit.Key(), func() { c.end(effect.Unknown) })
	var onSuspension, stopAtSuspension func()
	onSuspension = func() {
		mayBeHeld := c.permit.IsInGrace() && ownership.AllowsHeldConnection(c.permit.Term())
		if c.agenda.Now() < c.sentAt || !mayBeHeld {
			c.end(effect.Unknown)
			return
		}
		c.isKept = true
		c.After(0, func() { stopAtSuspension = c.gate.OnCut(c.permit.Key(), onSuspension) })
	}
	stopAtSuspension = c.gate.OnCut(c.permit.Key(), onSuspension)
	c.uncut = func() {
		stopAtLoss()
		stopAtSuspension()
	}
}

// killDeadline returns the time after which the kernel kills a paused sidecar for this call, or zero.
func (c *call) killDeadline() boottime.Instant {
	heldUntil := c.permit.Term().HeldUntil()
	isAcknowledgedRequest := !c.job.plan.Raw && c.sentAt != 0 && c.agenda.Now() >= c.sentAt
	if c.isKept || isAcknowledgedRequest && heldUntil != 0 {
		return heldUntil
	}
	return c.permit.Term().Deadline
}

// isSending reports whether bytes of the call still leave. The kernel sends until the connection is cut.
// After a sleep or a pause of the machine only what the gate lets the process write counts (I3).
func (c *call) isSending() bool { return c.agenda.Now() < c.sentAt && c.isConnected() }

// isConnected reports whether the provider has a client, without which it may stop its work.
func (c *call) isConnected() bool {
	switch {
	case c.sentAt == 0:
		return false
	case c.wasPaused:
		return !c.permit.IsUncertain() && c.permit.CheckRunning() == nil
	case c.slept:
		return c.permit.CheckRunning() == nil
	}
	return true
}

func (c *call) end(outcome effect.State) {
	if slices.Contains(c.calls, c) {
		c.recordOutcome(outcome)
		c.job.actor.After(0, c.job.pauseAfterCall)
	}
}

func (c *call) recordOutcome(outcome effect.State) {
	c.calls = without(c.calls, c)
	if outcome == effect.Succeeded {
		c.uncut()
		c.grant.Answered(c.id)
	} else {
		c.notes.Say("the call of %s ends as %s", c.job, outcome)
	}
	if outcome == effect.Succeeded && c.isKept {
		c.notes.Count(story.ResponseKept)
	}
	c.journal.changeState(c.id, effect.Started, outcome)
	c.permit.Done()
	c.reportDrained()
}
