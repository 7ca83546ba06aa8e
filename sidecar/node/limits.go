package node

import (
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

// limits knows when a lease ends although its session is renewed: by a limit of its own, or
// because a newer request supersedes it.
type limits struct {
	*Node
	unknown group // have a limit that no set has named yet. Only a set has it as a duration
}

// expect notes that a lease has a limit.
func (n *limits) expect(h *hold, l *lease.Lease) {
	if l != nil && !l.MaxUntil.IsZero() && h.limit == 0 {
		n.unknown[h] = true
	}
}

func (n *limits) awaited() bool { return len(n.unknown) > 0 }

// claimed bounds a lease by the answer to its claim, until a set names its limit.
func (n *limits) claimed(h *hold, l *lease.Lease, p proof) {
	if n.expect(h, l); n.unknown[h] {
		h.limit = n.deadline(p.sentAt.Add(p.remaining))
		n.sets.need()
	}
}

// listed takes the limits that a set names. A superseded holder starts nothing any more, settles and
// releases (FC-37).
func (n *limits) listed(h *hold, sentAt boottime.Instant, l *SetLease) {
	before, t := h.entry(), &h.term
	delete(n.unknown, h)
	h.limit, t.EndsAt, t.EndsWhy = 0, 0, h.limitedBy
	if l.OwnRemaining >= 0 {
		t.EndsAt = sentAt.Add(l.OwnRemaining)
		h.limit = n.deadline(t.EndsAt)
	}
	if l.SupersededBy != "" && !h.stage.closed() {
		t.SupersededBy, t.Settling = l.SupersededBy, true
		if until := sentAt.Add(l.SupersededFor); t.EndsAt == 0 || until.Before(t.EndsAt) {
			t.EndsAt, t.EndsWhy = until, "superseded by "+lease.HolderOf(l.SupersededBy).String()
		}
	}
	if h.entry() != before {
		n.holds.touch(h)
		n.watch(h)
	}
}

// deadline returns the hard deadline of a lease that ends at an instant.
func (n *limits) deadline(ends boottime.Instant) boottime.Instant {
	return max(ends.Add(-n.cfg.Budget.Margin), 1)
}

func (n *limits) reached(h *hold) bool { return h.limit != 0 && n.passed(h.limit) }

// watch wakes the node at the limit of a lease that is in use.
func (n *limits) watch(h *hold) {
	n.timers.cancel(h, reachLimit)
	if h.renewed() && h.limit != 0 {
		n.timers.set(h, reachLimit, h.limit)
	}
}

func (n *limits) forget(h *hold) {
	delete(n.unknown, h)
	n.timers.cancel(h, reachLimit)
}
