package node

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// probeInterval is how often the node probes processes that it expects to exit.
const probeInterval = 250 * time.Millisecond

// callers handles the events from the caller of a hold, and detects when the caller is gone (DESIGN
// 6.9).
type callers struct{ *Node }

func (n *callers) attachCaller(named *hold, e Attach) {
	r := named.request
	if r.UID != e.UID || named.term.State == ownership.Releasing || n.isTooLateToAttach(named, e.Binding) {
		n.work.Answer.Err = ErrNoHold
		return
	}
	n.timers.cancel(r.holds[0], callerTimeout, callerRecheck)
	wasPausable := r.Binding.Pausable
	wasGated := r.isGated()
	r.Binding = e.Binding
	for _, h := range r.holds {
		if wasPausable != r.Binding.Pausable || wasGated != r.isGated() {
			n.suspension.onWorkChanged(h)
		}
		n.survivors.trackCommand(h)
		if h.stage >= storing && h.stage <= silencing {
			n.records.putHold(h)
			n.work.Write.Sync = true // its work waits for this
			n.quiescence.releaseIfWorkStopped(h)
		}
	}
	n.ties.tieRequest(r)
	n.startDetachTimer(r)
}

// isTooLateToAttach reports whether b names new work for a lost hold, or detaches a request that is not fully held.
func (n *callers) isTooLateToAttach(named *hold, b Binding) bool {
	r := named.request
	// The loss of a hold may be reported as applied already, so nobody would wait for new work (FC-90).
	isNewWork := b.Work != "" && b.Work != r.Binding.Work
	if isNewWork && n.holds.buildNotice(named).Lost() {
		return true
	}
	isNotHeld := func(h *hold) bool { return !h.stage.isHeld() }
	return b.Detach > 0 && slices.ContainsFunc(r.holds, isNotHeld)
}

// startSettling closes the gate and keeps the lease. The gate stays closed, also after a restart.
func (n *callers) startSettling(named *hold) {
	n.work.Answer.Err = ErrNoHold
	for _, h := range named.holdsForKey() {
		if h.stage.isHeld() {
			h.term.Settling = true
			n.work.Answer.Err = nil
			n.holds.markChanged(h)
			n.records.putHold(h)
		}
	}
}

func (n *callers) handleRelease(named *hold, e Ending) {
	if named.request.isGated() && slices.ContainsFunc(named.holdsForKey(), (*hold).isSuspended) {
		n.suspension.deferRelease(named, e)
		return
	}
	result := e.Result
	e.Result = lease.JobResult{} // a retry that adds only a result is still bare
	for _, h := range named.holdsForKey() {
		h.recordJobResult(result)
		isBareRetry := h.activity == finished && e == (Ending{}) // it must not erase the options of the first release
		if h.stage <= silencing && !isBareRetry {
			h.activity = finished
			h.ending = e
			h.ending.Succeeded = e.Succeeded && h.speaksForLease()
			h.keeps = h.request.KeepFor > 0 && e.Succeeded && e.HandOnTo == ""
		}
		e.HandOnTo = "" // only the first scope is handed on
		n.endHold(h, ownership.ReleasedByCaller)
		if h.carriesSuccess() {
			n.syncSuccess(h)
		}
	}
}

// syncSuccess makes the success of h durable. A retry writes it again, because the first write may
// have failed.
func (n *callers) syncSuccess(h *hold) {
	if h.lease != "" {
		n.records.putHold(h)
	}
	n.work.Write.Sync = true
}

// handleAbandon ends the holds of a caller that is gone. What is in flight is cut at once, because nobody
// waits for it any more (FC-12).
func (n *callers) handleAbandon(named *hold) {
	for _, h := range named.holdsForKey() {
		// A caller leaves the stream of a lost hold before it has ended its work.
		if h.term.State != ownership.Lost || !h.request.Binding.Stream {
			n.quiescence.markWorkStopped(h)
		}
		n.endHold(h, ownership.CallerGone)
	}
}

// endHold ends a hold on behalf of its caller.
func (n *callers) endHold(h *hold, why ownership.Reason) {
	if h.stage == gone {
		return
	}
	if h.isSuspended() {
		n.losses.expireHold(h)
	}
	if why == ownership.CallerGone {
		n.holds.cutInFlight(h)
	}
	h.callerLeft = true
	switch {
	case h.stage == remembered:
		n.holds.removeHold(h)
	case h.stage.isClosed():
		n.quiescence.releaseIfWorkStopped(h)
	default:
		n.requests.stopWaiting(h.request)
		n.releases.startRelease(h, ownership.Releasing, why, "")
	}
}

// startDetachTimer schedules the end of a request that is bound to a duration.
func (n *callers) startDetachTimer(r *request) {
	if r.Binding.Detach <= 0 {
		return
	}
	if r.Binding.Until == 0 {
		r.Binding.Until = n.fromNow(r.Binding.Detach)
		for _, h := range r.holds {
			if h.stage.isHeld() {
				n.records.putHold(h)
			}
		}
	}
	n.timers.set(r.holds[0], callerTimeout, r.Binding.Until)
}

// onCallerTimeout treats a caller as dead when its detach time has expired, or it has not
// reattached after a restart. If the caller is only paused, its command keeps running, and its
// holds last as long.
func (n *callers) onCallerTimeout(r *request) {
	if len(r.workers) > 0 {
		n.probeWorkers(r)
		n.timers.set(r.holds[0], callerRecheck, n.fromNow(probeInterval))
		return
	}
	for _, h := range r.holds {
		h.activity = max(h.activity, stopped)
		if h.term.State == ownership.Lost { // the hold stays, so that its key still returns the reason
			n.quiescence.releaseIfWorkStopped(h)
		} else {
			n.endHold(h, ownership.CallerGone)
		}
	}
}

func (n *callers) probeWorkers(r *request) {
	n.work.Probe = append(n.work.Probe, Probe{Hold: r.holds[0].term.Key, Processes: r.workers})
}

// onWorkersExited resumes whatever has waited for the workers of a request to exit.
func (n *callers) onWorkersExited(first ownership.Key) {
	r := n.requests.byKey[first]
	if r == nil {
		return
	}
	r.workers = nil
	if n.timers.dueAt(r.holds[0], callerRecheck) != 0 {
		n.timers.set(r.holds[0], callerRecheck, n.now.Boot)
	}
	for _, h := range r.holds {
		n.quiescence.releaseIfWorkStopped(h)
	}
}
