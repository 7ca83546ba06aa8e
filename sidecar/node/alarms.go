package node

import (
	"time"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// maxOvertaken is how many confirmations in a row may be useless, because another alarm came before their response.
	maxOvertaken = 3
	// steadyTime is how long a witness that is ignored must raise no alarm before it counts again.
	steadyTime = time.Minute
	// leadBlur is the most by which two values of Moment.HardwareLead differ without a pause.
	leadBlur = 1100 * time.Millisecond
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
	// confirmedLead is Moment.HardwareLead at the last confirmation that left no alarm pending.
	confirmedLead time.Duration
}

// pendingAlarms are the alarms since the last confirmation that has cleared them.
type pendingAlarms struct {
	isRaised bool
	// raisedAt is the number of the last message before the latest alarm.
	raisedAt uint64
	// missed is how long the machine may have been paused while a lease was in use. If it is zero, the alarms only
	// keep gates from opening, and nobody is told.
	missed time.Duration
	// hadGap is true if mayHaveGap was, before a confirmation moved the deadline.
	hadGap bool
	// renewedBy is the first message after the latest alarm that has vouched for all of the trust, or zero.
	renewedBy uint64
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
	isOverdue := n.mayBePaused() && n.hasPassed(n.trust.Deadline.Add(-n.pending.missed))
	return isOverdue || n.pending.hadGap
}

func (n *alarms) onAlarm(missed time.Duration) {
	if n.isIgnored {
		n.timers.set(nil, heedWitness, n.fromNow(steadyTime))
		return
	}
	isFirst := !n.pending.isRaised
	n.pending.isRaised = true
	n.pending.raisedAt = n.session.sent
	n.pending.renewedBy = 0
	if n.isLeaseInUse() {
		n.notePause(missed)
	}
	if isFirst { // a clock that keeps jumping must not cause a flood of messages
		n.heartbeat.scheduleNext(n.now.Boot)
	}
	if isFirst && n.mayHaveGap() {
		n.sets.requestFetch()
	}
	n.trust.setTrust(n.trust.Trust)
}

// restoreAlarm finds a pause since the last confirmation of the previous process, whose witness has ended with it.
func (n *alarms) restoreAlarm(former SessionRecord) {
	if former.HardwareLead == 0 || n.now.HardwareLead == 0 {
		return
	}
	n.confirmedLead = former.HardwareLead
	if gain := n.now.HardwareLead - former.HardwareLead; gain > leadBlur {
		n.onAlarm(gain + leadBlur)
	}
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

// onConfirmation takes a confirmation before it extends the trust. If that leaves alarms pending, the node asks again.
func (n *alarms) onConfirmation(p confirmation) {
	n.pending.hadGap = n.mayHaveGap()
	switch {
	case !n.pending.isRaised:
	case p.message <= n.pending.raisedAt:
		n.countOvertaken(p.message)
	default:
		n.clearIfConfirmed(p)
	}
	switch {
	case !n.pending.isRaised:
		n.confirmedLead = n.now.HardwareLead
	case n.pending.renewedBy == 0:
		n.heartbeat.sendSoon()
	default:
		n.sets.requestFetch()
	}
}

// clearIfConfirmed takes a confirmation from after the latest alarm. The session must have been renewed since then.
// After a gap, a set with the history token must follow that.
func (n *alarms) clearIfConfirmed(p confirmation) {
	isWeaker := n.trust.ttlStart(p).Before(n.trust.confirmed) // a set does not renew the session, which the pause has used up
	if n.pending.renewedBy == 0 && !isWeaker {
		n.pending.renewedBy = p.message
	}
	isRenewed := n.pending.renewedBy != 0
	hasHistoryToken := p.isSet && p.message >= n.pending.renewedBy
	if isRenewed && (hasHistoryToken || !n.pending.hadGap) {
		n.pending = pendingAlarms{}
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

// describeWait tells users why writes wait. It is empty if they do not.
func (n *alarms) describeWait() string {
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
