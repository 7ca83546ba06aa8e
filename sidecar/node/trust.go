package node

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// trust decides how long the session is relied on (DESIGN 4.4).
type trust struct {
	*Node
	Trust
	confirmed boottime.Instant // a whole ttl counts from here
	jumpedAt  uint64           // the number of the last message before a clock event
	early     *proof           // waits until its version is applied
}

// proof is an answer that says how long the session lasts.
type proof struct {
	message   uint64
	sentAt    boottime.Instant
	remaining time.Duration
	version   lease.SetVersion
}

func proofOf(m Message, v lease.SetVersion, remaining time.Duration) proof {
	return proof{message: m.Number, sentAt: m.SentAt, remaining: remaining, version: v}
}

// from returns the instant from which a proof gives a whole ttl.
func (n *trust) from(p proof) boottime.Instant {
	return p.sentAt.Add(min(p.remaining-n.cfg.Budget.TTL, 0))
}

// fresh reports whether a proof by itself would let effects start.
func (n *trust) fresh(p proof) bool {
	return p.message > n.jumpedAt && !n.passed(n.from(p).Add(n.cfg.Budget.UncertainAfter))
}

func (n *trust) certain() bool { return n.Doubt == ownership.NoReason }

// offer extends the trust by a proof, once the node has applied the set that it was given for. A
// newer set may lack a lease that must not be extended (FC-91).
func (n *trust) offer(p proof) {
	if !n.versions.Extends(p.version) {
		n.early = new(p)
		n.versions.hear(p.version)
		return
	}
	if p.message <= n.jumpedAt {
		return
	}
	next, from := n.Trust, n.from(p)
	n.confirmed = max(n.confirmed, from)
	next.Deadline = max(next.Deadline, from.Add(n.cfg.Budget.HardDeadline()))
	next.UncertainAt = max(next.UncertainAt, from.Add(n.cfg.Budget.UncertainAfter))
	if !n.passed(next.UncertainAt) {
		next.Doubt, next.Detail = ownership.NoReason, ""
	}
	n.set(next)
	n.claims.confirmed()
	n.resets.confirmed()
}

// caughtUp takes the proof that was ahead of the applied set.
func (n *trust) caughtUp() {
	if p := n.early; p != nil && n.versions.Extends(p.version) {
		n.early = nil
		n.offer(*p)
	}
}

// check does what time has decided. It comes before everything else in a step, so that no late
// answer revives a hold (FC-26).
func (n *trust) check() {
	if at := n.timers.when(nil, checkTrust); at != 0 && n.passed(at) {
		n.lapse()
	}
}

// lapse makes the session uncertain, and loses its leases at the hard deadline.
func (n *trust) lapse() {
	if n.passed(n.Deadline) {
		n.losses.expireAll()
	}
	next := n.Trust
	if n.certain() {
		next.Doubt, next.Detail = n.session.doubt()
	}
	n.set(next)
	if n.passed(n.Deadline) {
		n.timers.cancel(nil, checkTrust)
	}
}

// clockJumped distrusts everything that was asked before a clock event (DESIGN 4.5).
func (n *trust) clockJumped(how string) {
	n.report(Report{What: ClockJumped, Detail: how})
	n.jumpedAt = n.session.sent
	n.set(Trust{UncertainAt: min(n.UncertainAt, n.now.Boot), Deadline: n.Deadline, Doubt: ownership.ClockEvent, Detail: how})
	n.heartbeat.nextAt(n.now.Boot)
}

func (n *trust) sessionEnded() {
	n.confirmed, n.early = 0, nil
	n.set(Trust{Doubt: ownership.AuthorityUnreachable})
}

// set publishes the next trust, and wakes the node when time changes it.
func (n *trust) set(next Trust) {
	next.KillGrace = n.cfg.Budget.KillGrace
	before, wasCertain := n.Trust, n.certain()
	if n.Trust = next; next != before {
		n.work.Trust = new(next)
	}
	if n.certain() {
		n.timers.set(nil, checkTrust, n.UncertainAt)
	} else {
		n.timers.set(nil, checkTrust, n.Deadline)
	}
	if n.certain() == wasCertain {
		return
	}
	for _, h := range n.holds.all() {
		e := h.entry()
		n.holds.reportChange(h, e.Under(&before).State)
	}
}
