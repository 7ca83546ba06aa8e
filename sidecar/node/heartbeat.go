package node

import (
	"errors"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

// errSlow ends an attempt that got no answer in time, from the disk or from the authority.
var errSlow = errors.New("no answer in time")

// heartbeat renews the session. Each one waits for a write, so a node with a stalled disk loses its
// leases by itself.
type heartbeat struct {
	*Node
	attempt uint64
	message uint64 // of the attempt under way. The answer to any other comes too late (FC-57)
}

// attemptEnd is when a heartbeat or a fetch that begins now is given up. The holds then become
// uncertain, and the next attempt has the time up to the hard deadline.
func (n *Node) attemptEnd() boottime.Instant {
	return n.after(max(n.cfg.Budget.UncertainAfter-n.cfg.Budget.Interval, n.cfg.Budget.Interval))
}

func (n *heartbeat) underWay() bool { return n.timers.when(nil, giveUpBeat) != 0 }

// soon sends a heartbeat at once, unless one is under way.
func (n *heartbeat) soon() {
	if !n.underWay() {
		n.nextAt(n.now.Boot)
	}
}

// nextAt ends the attempt under way, and sets the time of the next one.
func (n *heartbeat) nextAt(at boottime.Instant) {
	n.message = 0
	n.timers.cancel(nil, giveUpBeat, sendBeat)
	if n.session.active() {
		n.timers.set(nil, sendBeat, at)
	}
}

func (n *heartbeat) sessionEnded() { n.nextAt(0) }

func (n *heartbeat) begin() {
	n.attempt++
	n.timers.set(nil, giveUpBeat, n.attemptEnd())
	n.records.writeBefore(awaited{then: thenBeat, attempt: n.attempt}, n.session.latest())
}

func (n *heartbeat) stored(attempt uint64, err error) {
	switch {
	case attempt != n.attempt || !n.underWay():
	case err != nil:
		n.failed(err)
	default:
		beat := &lease.Beat{Session: n.session.id, Nonce: n.session.nonce, Applied: n.silence.applied()}
		n.message = n.session.ask(Message{Beat: beat, Until: n.timers.when(nil, giveUpBeat)})
	}
}

func (n *heartbeat) failed(err error) {
	quarter := n.cfg.Budget.Interval / 4
	why := siteWaits(err)
	if why != "" && !n.passed(n.trust.Deadline) { // that usually passes in time to keep the leases
		quarter /= 3
	}
	if n.session.connected { // else the last registration says more
		n.session.heardOfSite(why)
	}
	n.nextAt(n.after(quarter + n.jitter(quarter)))
	n.queue.unheard()
	n.report(Report{What: HeartbeatFailed, Count: int(n.attempt), Detail: err.Error()})
}

func (n *heartbeat) answered(r *Reply) {
	switch a := &r.Answer; {
	case r.To.Number != n.message:
	case r.Err != nil:
		n.failed(r.Err)
	case a.Code != lease.Renewed:
		n.report(Report{What: HeartbeatRefused})
		n.session.refused(a.Reason, a.Detail)
	default:
		n.report(Report{What: HeartbeatRenewed})
		n.session.heardOfSite("")
		n.nextAt(r.To.SentAt.Add(n.cfg.Budget.Interval))
		n.accounts.reviewAll()
		n.sets.retry()
		n.trust.offer(proofOf(r.To, a.Version, a.Remaining))
	}
}
