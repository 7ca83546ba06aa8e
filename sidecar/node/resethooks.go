package node

import "github.com/forgeyard/concurrency/shared/lease"

// resetHooks runs the reset hook of a scope before its release, under the same epoch (FC-82).
type resetHooks struct {
	*Node
	due holdSet // wait for a confirmation: after a restart or an outage, another holder may have the scope
}

// ResetHookHolder returns the holder that messages name while a scope is being reset.
func ResetHookHolder() lease.Holder {
	return lease.Holder{Kind: lease.HolderController, ID: "reset-hook"}
}

// isNeeded reports whether a hold ends with the hook: its holder has worked under it, and released it to
// no heir. After any other end the scope is acquired to clean it (DESIGN 3, ScopePolicy 3).
func (n *resetHooks) isNeeded(h *hold) bool {
	if h.term.Grant.SkipsReset {
		return false
	}
	worked := h.term.Deadline != 0 || h.isRenewed()
	releasedToNoHeir := h.endReason == lease.Released && h.ending.HandOnTo == ""
	if !worked || !releasedToNoHeir || h.term.Purpose == lease.Reconcile {
		return false
	}
	return n.hasResetHook(h.term.Scope)
}

// describeHolder names the hook instead of the finished job, if this node is resetting the scope under
// that job's lease. The authority hears of such a reset only when it has ended.
func (n *resetHooks) describeHolder(s *lease.Summary) *lease.Summary {
	if s == nil || n.holds.findInStage(s.Lease, resetting) == nil {
		return s
	}
	hook := *s
	hook.Holder, hook.Origin = ResetHookHolder(), lease.Origin{}
	return &hook
}

func (n *resetHooks) scheduleHook(h *hold) {
	h.setStage(resetDue)
	h.term.Cleaning = true
	n.due[h] = true
	n.holds.markChanged(h)
	if !h.isRenewed() {
		n.interruptHook(h)
	}
	n.startDueHooks()
}

// scheduleHookIfListed begins the hook of a hold whose release was refused. The authority may have accepted an
// earlier copy of it and lost that with a restore, so a later set must still list the lease.
func (n *resetHooks) scheduleHookIfListed(h *hold) {
	h.refusedAt = n.session.sent
	n.sets.requestFetch()
	n.scheduleHook(h)
}

// onLeaseListed lets such a hook start, if the set was fetched after the release was rejected.
func (n *resetHooks) onLeaseListed(h *hold, message uint64) {
	if message > h.refusedAt {
		h.refusedAt = 0
	}
}

// startDueHooks starts the hooks that are due, if the session is certain.
func (n *resetHooks) startDueHooks() {
	if !n.trust.mayStartWork() {
		return
	}
	for _, h := range n.due.oldestFirst() {
		if h.refusedAt == 0 && !n.survivors.delaysReset(h) {
			delete(n.due, h)
			h.setStage(resetting)
			n.survivors.trackHook(h)
			n.work.Reset = append(n.work.Reset, n.holds.currentTerm(h))
		}
	}
}

// interruptHook ends the hook of a lost lease.
func (n *resetHooks) interruptHook(h *hold) {
	switch h.stage {
	case resetDue:
		delete(n.due, h)
		h.setStage(resetting)
		n.onHookEnded(h, Reset{Result: ResetInterrupted})
	case resetting:
		n.quiescence.pinAppliedVersion(h)
		if h.reset.Result == "" { // with a result, the hook has ended and only its survivors are left
			n.work.Interrupt = append(n.work.Interrupt, h.term.Key)
		}
	}
}

// onHookEnded releases the scope with the outcome of the hook, once none of its processes is left.
func (n *resetHooks) onHookEnded(h *hold, r Reset) {
	if h.stage != resetting {
		return
	}
	h.reset = r
	if !n.survivors.confirmNoneLeft(h) {
		return
	}
	n.quiescence.unpinAppliedVersion(h)
	switch r.Result {
	case ResetDone:
		n.work.Undo = append(n.work.Undo, h.lease)
	case ResetInterrupted:
		h.endReason = lease.CallerGone
		h.ending = Ending{Succeeded: h.ending.Succeeded, Result: h.ending.Result}
	}
	n.results.storeReset(h)
	if h.reliance == orphaned {
		n.releases.finishRelease(h)
		return
	}
	h.setStage(returning)
	n.releases.countUnknownEffects(h, 0)
}

// handleCleanedReply handles the response to a release after a hook. An authority that rejects the command,
// such as for its time, gets a plain release. After a failed hook that release is marked as unclean,
// so no account can replace the reset.
func (n *resetHooks) handleCleanedReply(r *Reply) {
	c := *r.To.Command.Cleaned
	if !r.isMalformed() {
		n.releases.handleReleaseReply(c.ReleaseCommand, r)
		return
	}
	if c.Failed != "" {
		c.Why = lease.CallerGone
		c.Partial = true
		c.Ending = Ending{Succeeded: c.Succeeded, Trace: c.Trace}
		c.KeepFor = 0
	}
	n.session.sendCommand(Command{Release: &c.ReleaseCommand})
}
