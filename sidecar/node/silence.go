package node

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// patienceOfNews is how long a sidecar may take to read what arrived while it stood still.
const patienceOfNews = time.Second

// silence waits for what no gate can stop: the work of a caller (Binding.Work), and a reset hook.
// A process that stands still does not end its command.
type silence struct {
	*Node
	loud map[*hold]lease.SetVersion // have ended and may still act; with the set that was applied before
	// The former process has told no caller a later deadline. It may not have stored its last one.
	toldBefore boottime.Instant
}

// activity is what is known of the work of a caller.
type activity uint8

const (
	working  activity = iota
	stopped           // says the caller, or the end of its connection
	overdue           // the authority would grant the scope to others by now
	finished          // by itself: the caller has released the hold
)

// worksOn reports whether the caller's work may still act. After a restart, the end of the caller's
// connection does not say that its workers have ended.
func (h *hold) worksOn() bool {
	return h.of.Binding.Work != "" && (h.activity == working || h.activity == stopped && len(h.of.workers) > 0)
}

// applied returns the set that a heartbeat reports as applied. One that may have taken a lease away is
// not, as long as something acts under that lease (DESIGN 3, Session 7).
func (n *silence) applied() lease.SetVersion {
	v := n.versions.Applied
	for _, before := range n.loud {
		if before.Before(v) {
			v = before
		}
	}
	return v
}

// holdBack reports no newer set as applied until letGo.
func (n *silence) holdBack(h *hold) {
	if _, already := n.loud[h]; !already {
		n.loud[h] = n.versions.Applied
	}
}

func (n *silence) letGo(h *hold) {
	if before, was := n.loud[h]; was && before != n.versions.Applied {
		n.heartbeat.soon()
	}
	delete(n.loud, h)
}

// await begins to wait for the work of a hold that has just ended. If the hold is lost by its own
// time, this process may have stood still, and the caller may have released it meanwhile.
func (n *silence) await(h *hold) {
	if !h.worksOn() {
		return
	}
	t := n.holds.term(h)
	if t.State == ownership.Lost && n.passed(t.Deadline) {
		h.newsBy = n.after(patienceOfNews)
	}
	n.holdBack(h)
	if len(h.of.workers) > 0 {
		t.Deadline = max(t.Deadline, n.toldBefore)
	}
	grantable := t.Deadline.Add(n.cfg.Budget.Margin + max(n.session.lockDelay, n.cfg.Budget.LockDelay))
	n.timers.set(h, giveUpSilence, max(grantable, h.newsBy))
}

// note records that the work of a caller has stopped.
func (n *silence) note(h *hold) {
	if n.timers.when(h, giveUpSilence) != 0 && !n.passed(h.newsBy) {
		n.timers.set(h, giveUpSilence, h.newsBy)
		return
	}
	h.activity = max(h.activity, stopped)
}

// confirm is the caller's word that nothing is left of its work.
func (n *silence) confirm(named *hold) {
	for _, h := range named.of.holds {
		n.note(h)
		n.review(h)
	}
}

func (n *silence) giveUp(h *hold) {
	h.activity = max(h.activity, overdue)
	n.review(h)
}

// review goes on with the release of a hold if nothing works under it any more.
func (n *silence) review(h *hold) {
	if h.stage != draining && h.stage != silencing {
		return
	}
	if _, awaited := n.loud[h]; awaited && h.worksOn() {
		if h.activity == stopped {
			n.callers.probe(h.of)
			n.timers.set(h, probeWork, n.after(probePause))
		}
		return
	}
	n.timers.cancel(h, probeWork, giveUpSilence)
	n.letGo(h)
	if h.stage == silencing {
		n.leaveKilled(h)
		n.releases.silent(h)
	}
}

// leaveKilled records work that has not ended by itself as an unknown effect: a server goes on with what
// a dead client has asked for. The effect has the id of its lease, so a restart does not record it twice.
func (n *silence) leaveKilled(h *hold) {
	if t := &h.term; h.of.Binding.Work != "" && h.activity != finished {
		n.work.Leave = append(n.work.Leave, effect.Effect{
			ID: t.Lease, Lease: t.Lease, Scope: t.Scope, Epoch: t.Epoch, Provider: "command", Operation: h.of.Binding.Work,
			Safety: effect.ManualOnly, Declared: true, StartedAt: n.now.Wall, Reason: "it was killed before it had ended",
		})
	}
}

// sessionEnded forgets versions, which mean nothing in the next session.
func (n *silence) sessionEnded() {
	for h := range n.loud {
		n.loud[h] = lease.SetVersion{}
	}
}
