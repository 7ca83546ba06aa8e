package machine

import (
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// retryAfter is the pause of a job after a call that the gate has refused.
const retryAfter = 700 * time.Millisecond

func (j *Job) beginWork() {
	j.State = Working
	for _, l := range j.leases {
		g := j.host.judge.Grant(l.id, l.epoch)
		g.CheckOrdinal(j.plan, j.startedAt)
		j.grants = append(j.grants, g)
	}
	j.checkDevices()
	j.checkSoleUser()
	j.doNextStep()
}

// doNextStep does the next thing under the holds: it starts the command, makes a call, or releases.
func (j *Job) doNextStep() {
	switch {
	case j.State != Working || j.calling || j.pause.active:
	case j.hasCheckStep():
		j.takeCheckStep()
	case j.plan.Command && !j.plan.Bound && j.command.stream == nil:
		j.announceCommand()
	case j.superseded && !j.plan.Stubborn, j.callsLeft <= 0 && len(j.Awaited()) == 0:
		j.finishWork()
	case j.callsLeft <= 0:
		j.actor.After(awaitPoll, j.doNextStep)
	default:
		j.callSidecar(j.startCall)
	}
}

func (j *Job) startCall(s *stream) {
	if j.calling {
		return
	}
	j.calling = true
	s.forwardCall(j, j.keys[j.callsLeft%len(j.keys)])
}

// onCallSent counts a call whose first byte has left.
func (j *Job) onCallSent() {
	j.callsLeft--
	endsEarly := j.callsLeft == 0 && j.plan.Early
	if endsEarly && j.State == Working && !j.pause.active {
		j.finishWork()
	}
}

// pauseAfterCall follows the end of a call.
func (j *Job) pauseAfterCall() {
	j.actor.After(j.plan.Rest+50*time.Millisecond, func() {
		j.calling = false
		j.doNextStep()
	})
}

// Term asks the job to end in order.
func (j *Job) Term() {
	j.actor.After(0, func() {
		if j.pause.active {
			j.pause.termPending = true
		} else if !j.Ended() && len(j.keys) > 0 {
			j.finishWork()
		}
	})
}

// finishWork ends the work in order.
func (j *Job) finishWork() {
	if j.State == Working && j.command.stream != nil && j.command.under == nil { // the sidecar has killed the command
		j.giveUp()
		return
	}
	j.setFinalState(Done)
	j.endCommand()
	if !j.plan.Settles {
		j.release()
		return
	}
	j.endHolds(node.Settle{Hold: j.keys[0]}, "settled")
	j.isSettling = true
	j.actor.After(j.plan.Each, j.release)
}

func (j *Job) release() {
	j.isSettling = false
	if j.isAcquire() {
		j.callSidecar(j.releaseOtherHolds)
	}
	ending := node.Ending{Succeeded: !j.plan.Fails}
	if j.heir != nil {
		ending.HandOnTo = j.heir.holdStatus.request
	}
	ending.NoWait = ending.HandOnTo == "" && j.plan.Calls%2 == 1
	j.endHolds(node.Release{Hold: j.keys[0], Ending: ending}, "released")
}

func (j *Job) endHolds(e node.Event, how string) {
	j.callSidecar(func(s *stream) {
		release, isRelease := e.(node.Release)
		reportsOrdinal := isRelease && release.Ending.Succeeded && j.plan.Ordinal > 0
		if reportsOrdinal && s.isHeld(release.Hold) {
			j.succeeded = true
		}
		stored := func(err error) {
			if err == nil {
				j.acknowledgeSuccess()
			}
		}
		err := s.handleEventThen(e, stored).Err
		switch {
		case err == nil:
			s.watch.markHoldsEnded(j.keys, how)
		case errors.Is(err, node.ErrSuspended):
			j.deferRelease()
		}
	})
}

// isHeld reports whether no hold of a request has ended or is being released.
func (p *process) isHeld(key ownership.Key) bool {
	n, known := p.node.Notice(key)
	return known && !slices.ContainsFunc(listTerms(&n), func(t ownership.Term) bool { return !isHeldState(t.State) })
}

// acknowledgeSuccess follows the write of the release, or its response.
func (j *Job) acknowledgeSuccess() {
	if j.succeeded {
		for _, g := range j.grants {
			g.AcknowledgeSuccess(j.plan.Ordinal)
		}
		j.host.succeeded = append(j.host.succeeded, j.grants...)
	}
	j.succeeded = false
}
