package node

import (
	"errors"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

// errTimeout ends an attempt that got no response in time, from the disk or from the authority.
var errTimeout = errors.New("no response in time")

// heartbeat renews the session. It waits for the disk only if that has stalled for the ttl plus the
// grace, so a node with a dead disk loses its leases by itself.
type heartbeat struct {
	*Node
	attempt uint64
	message uint64 // of the attempt in flight; 0: there is none, or it waits for the disk
	renewed uint64 // the last message that has renewed the session
}

// attemptDeadline is when a heartbeat or a fetch that begins now times out. The holds then become
// uncertain, and the next attempt has the time up to the hard deadline.
func (n *Node) attemptDeadline() boottime.Instant {
	return n.fromNow(max(n.cfg.Budget.UncertainAfter-n.cfg.Budget.Interval, n.cfg.Budget.Interval))
}

func (n *heartbeat) isInFlight() bool { return n.timers.dueAt(nil, beatTimeout) != 0 }

// sendSoon sends a heartbeat at once, unless one is in flight.
func (n *heartbeat) sendSoon() {
	if !n.isInFlight() {
		n.scheduleNext(n.now.Boot)
	}
}

// scheduleNext ends the attempt in flight, and sets the time of the next one.
func (n *heartbeat) scheduleNext(at boottime.Instant) {
	n.message = 0
	n.timers.cancel(nil, beatTimeout, sendBeat)
	if n.session.isActive() {
		n.timers.set(nil, sendBeat, at)
	}
}

func (n *heartbeat) onSessionEnded() { n.scheduleNext(0) }

// startAttempt stores the last confirmation, and asks for the next one.
func (n *heartbeat) startAttempt() {
	n.attempt++
	n.timers.set(nil, beatTimeout, n.attemptDeadline())
	n.records.storeConfirmation(n.session.latestRecord())
	if !n.records.isDiskDead() {
		n.sendHeartbeat()
	}
}

// onSessionStored continues an attempt that waits for the disk.
func (n *heartbeat) onSessionStored(err error) {
	waitsForDisk := n.isInFlight() && n.message == 0
	if !waitsForDisk {
		return
	}
	if err != nil {
		n.onHeartbeatFailed(err)
		return
	}
	n.sendHeartbeat()
}

// sendHeartbeat waits for the response for longer than the attempt lasts, because a late renewal still counts.
func (n *heartbeat) sendHeartbeat() {
	beat := &lease.Beat{
		Session:            n.session.id,
		Nonce:              n.session.nonce,
		Applied:            n.quiescence.reportableVersion(),
		AcceptsProvisional: true,
	}
	n.message = n.session.sendMessage(Message{Beat: beat, Until: n.fromNow(n.cfg.Budget.HardDeadline())})
}

func (n *heartbeat) onHeartbeatFailed(err error) {
	pause := n.cfg.Budget.Interval / 4
	why := siteWaitReason(err)
	if why != "" && !n.hasPassed(n.trust.Deadline) { // a site usually stops waiting in time to keep the leases
		pause /= 3
	}
	if n.session.connected { // while disconnected, the last registration gives the better reason
		n.session.setSiteWaitReason(why)
	}
	n.scheduleNext(n.fromNow(pause + n.randomJitter(pause)))
	n.queue.notifyAuthorityDown()
	n.addReport(Report{What: HeartbeatFailed, Count: int(n.attempt), Detail: err.Error()})
}

func (n *heartbeat) handleHeartbeatReply(r *Reply) {
	if r.To.Number != n.message {
		n.handleLateReply(r)
		return
	}
	a := &r.Answer
	switch {
	case r.Err != nil:
		n.onHeartbeatFailed(r.Err)
	case a.Code == lease.Provisional:
		n.trust.extendUnbrokenTrust(r.To, a.Remaining)
		n.onHeartbeatFailed(errors.New(a.Detail)) // the next one soon finds the end of the recovery
	case a.Code != lease.Renewed:
		n.addReport(Report{What: HeartbeatRefused})
		n.session.onSessionRejected(a.Reason, a.Detail)
	default:
		n.scheduleNext(r.To.SentAt.Add(n.cfg.Budget.Interval))
		n.applyRenewal(r)
	}
}

// handleLateReply takes the response to an attempt that was given up. Only a renewal counts, and only
// from the time when its own heartbeat was sent (FC-57).
func (n *heartbeat) handleLateReply(r *Reply) {
	isRenewal := r.Err == nil && r.Answer.Code == lease.Renewed
	if isRenewal && r.To.Number > n.renewed && n.session.isActive() {
		n.applyRenewal(r)
	}
}

func (n *heartbeat) applyRenewal(r *Reply) {
	a := &r.Answer
	n.renewed = r.To.Number
	n.addReport(Report{What: HeartbeatRenewed})
	n.session.setSiteWaitReason("")
	n.session.clearOldStoreFailure()
	n.results.onGeneration(a.Version.Generation)
	n.plannedEnds.onGeneration(a.Version.Generation)
	n.accounts.countAllOwedEffects()
	n.useReports.sendReports()
	n.delegations.closeOverdue()
	n.sets.fetchIfPending()
	n.trust.extendTrust(newConfirmation(r.To, a.Version, a.Remaining))
}
