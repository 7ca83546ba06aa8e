package node

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// maxOvertaken is how many confirmations in a row may be useless, because another alarm came before their response.
	maxOvertaken = 3
	// steadyTime is how long a witness that is ignored must raise no alarm before it counts again.
	steadyTime = time.Minute
)

// What users are told about alarms.
const (
	pauseDetail   = "the machine was paused, or its hardware clock was set"
	erraticDetail = "the hardware clock keeps jumping, so no pause of the machine is noticed until it has been steady for a minute"
	pauseGap      = "the authority cannot rule out that the scope was granted while the machine was paused: " + dataLossHint
)

// alarms decides what follows when the witness cannot rule out that a hypervisor has paused the machine. Boottime
// stands still in such a pause, so every deadline of the node may be too late (DESIGN 4.5).
//
// An alarm closes the gates until a confirmation from after it has come. It moves no deadline, and every
// confirmation still extends the trust. So a false alarm makes writes wait, and ends no hold.
type alarms struct {
	*Node
	// isIgnored is true while the hardware clock is too erratic to be a witness.
	isIgnored bool
	// pending is the zero value if every alarm has had its confirmation.
	pending pendingAlarms
}

// pendingAlarms are the alarms since the last confirmation that has cleared them.
type pendingAlarms struct {
	isRaised bool
	// raisedAt is the number of the last message before the latest alarm.
	raisedAt uint64
	// missed is how long the machine may have been paused while a lease was in use. If it is zero, the alarms only
	// keep gates from opening, and nobody is told.
	missed time.Duration
	// overtaken counts the useless confirmations, and countedAt is raisedAt at the last of them.
	overtaken int
	countedAt uint64
}

// NeedsWitness reports whether the hardware clock has to be read for the step of an event.
func (n *Node) NeedsWitness(e Event) bool {
	_, isRequest := e.(Start)
	hasHolds := len(n.holds.byKey) > len(n.holds.remembered)
	return isRequest || hasHolds || len(n.delegations.byID) > 0
}

// mayBePaused reports whether a lease that is in use waits for a confirmation from after an alarm.
func (n *alarms) mayBePaused() bool { return n.pending.missed > 0 }

// mayHaveGap reports whether the hard deadline has passed, if the pause was real. A successor may then have had a
// scope, and a store that has lost data may have forgotten that.
func (n *alarms) mayHaveGap() bool {
	return n.mayBePaused() && n.hasPassed(n.trust.Deadline.Add(-n.pending.missed))
}

func (n *alarms) onAlarm(missed time.Duration) {
	if n.isIgnored {
		n.timers.set(nil, heedWitness, n.fromNow(steadyTime))
		return
	}
	if !n.pending.isRaised { // a clock that keeps jumping must not cause a flood of heartbeats
		n.heartbeat.sendSoon()
	}
	n.pending.isRaised = true
	n.pending.raisedAt = n.session.sent
	if n.isLeaseInUse() {
		n.notePause(missed)
	}
	n.trust.setTrust(n.trust.Trust)
}

func (n *alarms) isLeaseInUse() bool {
	for _, h := range n.holds.byKey {
		if h.isRenewed() {
			return true
		}
	}
	return len(n.delegations.byID) > 0
}

func (n *alarms) notePause(missed time.Duration) {
	if !n.mayBePaused() {
		n.addReport(Report{What: ClockJumped, Detail: pauseDetail})
	}
	n.pending.missed = min(n.pending.missed+missed, n.cfg.Budget.TTL) // more would change no decision
}

// onConfirmation clears the alarms if the response to a message vouches for all of the trust. from is the instant
// from which it gives a whole ttl. Otherwise the node asks again.
func (n *alarms) onConfirmation(message uint64, from boottime.Instant) {
	if !n.pending.isRaised {
		return
	}
	isOvertaken := message <= n.pending.raisedAt
	isWeaker := from.Before(n.trust.confirmed) // a set does not renew the session, which the pause has used up
	if !isOvertaken && !isWeaker {
		n.pending = pendingAlarms{}
		return
	}
	if isOvertaken {
		n.countOvertaken(message)
	}
	if n.pending.isRaised {
		n.heartbeat.sendSoon()
	}
}

// countOvertaken counts one confirmation for each alarm. One real pause can overtake many that a slow authority
// has delayed.
func (n *alarms) countOvertaken(message uint64) {
	if message <= n.pending.countedAt {
		return
	}
	n.pending.countedAt = n.pending.raisedAt
	n.pending.overtaken++
	if n.pending.overtaken < maxOvertaken {
		return
	}
	n.pending = pendingAlarms{}
	n.isIgnored = true
	n.timers.set(nil, heedWitness, n.fromNow(steadyTime))
	n.addReport(Report{What: ClockJumped, Detail: erraticDetail})
}

func (n *alarms) onSteadyClock() {
	n.isIgnored = false
	n.trust.setTrust(n.trust.Trust)
}

// onHistoryChanged loses every lease that the store may have granted again during a pause.
func (n *alarms) onHistoryChanged() {
	if !n.mayHaveGap() {
		return
	}
	for _, h := range n.holds.oldestFirst() {
		if h.isRenewed() {
			n.losses.markLost(h, lapsed, ownership.Expired, pauseGap)
		}
	}
	n.delegations.closeAll()
}

// describe tells users why writes wait. It is empty if they do not.
func (n *alarms) describe() string {
	if !n.mayBePaused() {
		return ""
	}
	return pauseDetail + "; writes wait for the next heartbeat"
}

func (n *alarms) onSessionEnded() { n.pending = pendingAlarms{} }

// showPause makes a term uncertain for a caller that supervises a command, so that it can pause that. For other
// callers the hold stays owned: their writes wait at the gate, and they might give up for a false alarm.
func (h *hold) showPause(t ownership.Term) ownership.Term {
	if t.MayBePaused && t.State == ownership.Owned && h.request.Binding.Supervised {
		t.State = ownership.Uncertain
	}
	return t
}
