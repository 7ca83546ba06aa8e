package node

import "github.com/forgeyard/concurrency/shared/lease"

// resets runs the reset hook of a scope before its release, under the same epoch (FC-82).
type resets struct {
	*Node
	due group // wait for a confirmation: after a restart or a silence, another holder may have the scope
}

// needed reports whether a hold ends with the hook: its holder has worked under it, and released it to
// no heir. After any other end the scope is acquired to clean it (DESIGN 3, ScopePolicy 3).
func (n *resets) needed(h *hold) bool {
	worked := h.term.Deadline != 0 || h.renewed()
	return worked && h.why == lease.Released && h.ending.HandOnTo == "" && h.term.Purpose != lease.Reconcile &&
		n.cfg.Resets != nil && n.cfg.Resets(h.term.Scope)
}

func (n *resets) begin(h *hold) {
	h.enter(resetDue)
	h.term.Cleaning, n.due[h] = true, true
	n.holds.touch(h)
	if !h.renewed() {
		n.interrupt(h)
	}
	n.confirmed()
}

// beginIfListed begins the hook of a hold whose release was refused. The authority may have accepted an
// earlier copy of it and lost that with a restore, so a later set must still list the lease.
func (n *resets) beginIfListed(h *hold) {
	h.refusedAt = n.session.sent
	n.sets.need()
	n.begin(h)
}

// listed takes that set, which answers the message with this number.
func (n *resets) listed(h *hold, message uint64) {
	if message > h.refusedAt {
		h.refusedAt = 0
	}
}

// confirmed starts the hooks that are due, if the session is certain.
func (n *resets) confirmed() {
	if !n.trust.certain() {
		return
	}
	for _, h := range n.due.list() {
		if h.refusedAt == 0 {
			delete(n.due, h)
			h.enter(resetting)
			n.work.Reset = append(n.work.Reset, n.holds.term(h))
		}
	}
}

// interrupt ends the hook of a lost lease.
func (n *resets) interrupt(h *hold) {
	switch h.stage {
	case resetDue:
		delete(n.due, h)
		h.enter(resetting)
		n.ended(h, Reset{Result: ResetInterrupted})
	case resetting:
		n.silence.holdBack(h)
		n.work.Interrupt = append(n.work.Interrupt, h.term.Key)
	}
}

// ended releases the scope with what became of the hook.
func (n *resets) ended(h *hold, r Reset) {
	if h.stage != resetting {
		return
	}
	n.silence.letGo(h)
	switch h.reset = r; r.Result {
	case ResetDone:
		n.work.Undo = append(n.work.Undo, h.lease)
	case ResetInterrupted:
		h.why, h.ending = lease.CallerGone, Ending{}
	}
	if h.tenure == orphaned {
		n.releases.finish(h)
		return
	}
	h.enter(returning)
	n.releases.countLeft(h, 0)
}

// answered takes the answer to that. An authority that knows no resets, or refuses the time of the command,
// gets a plain release. After a failed hook that is no end in order, so no account can replace the reset.
func (n *resets) answered(r *Reply) {
	c := *r.To.Command.Cleaned
	if !r.malformed() {
		n.releases.answered(c.ReleaseCommand, r)
		return
	}
	if c.Failed != "" {
		c.Why, c.Partial, c.Ending, c.KeepFor = lease.CallerGone, true, Ending{Trace: c.Trace}, 0
	}
	n.session.command(Command{Release: &c.ReleaseCommand})
}
