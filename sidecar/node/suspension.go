package node

import (
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// pauseReportTimeout is how long callers may take to report their pause to a sidecar that was down, or
// paused itself, at the hard deadline.
const pauseReportTimeout = 2 * time.Second

// policyRefreshInterval is how long a connected node relies on the policy reconcile without a new set. A
// reload of the policies changes no set version.
const policyRefreshInterval = 5 * time.Minute

// Why a suspended hold is lost.
const (
	graceOver  = "not confirmed by the authority within session.grace"
	historyGap = "the authority cannot rule out that the scope was granted while the hold was suspended: " + dataLossHint
)

// suspension keeps two kinds of holds beyond the hard deadline of the session (DESIGN 4.9): those whose work is
// paused, and gated ones, whose caller accepts that only the gate stops it.
//
// A suspended hold stays open and renewed, under a trust whose deadline has passed, so its gate admits
// nothing. Only a set extends that trust, after it has ended the holds that may not continue.
type suspension struct {
	*Node
	history   string // token of the last applied set
	suspended holdSet
	// waitingReleases has the restored holds whose release waits for a verdict. Their callers may be gone.
	waitingReleases holdSet
}

func (h *hold) isPausable() bool {
	b := &h.request.Binding
	return b.Pausable && b.Work != "" && h.stage.isHeld()
}

// isGated reports whether h can be suspended without a pause, because its caller has named no work.
func (h *hold) isGated() bool { return h.request.isGated() && h.stage.isHeld() }

func (r *request) isGated() bool { return r.Grace && r.Binding.Work == "" }

// hasGrace reports whether h can be suspended, together with all that its command needs.
func (h *hold) hasGrace() bool {
	if h.isGated() {
		return true
	}
	return h.isPausable() && !h.request.lacksGrace
}

// commandID tells the supervised commands of one hold apart: a later one spares what an earlier one has left.
func (b *Binding) commandID() string { return b.ProcessID() + " " + b.Spared }

func (h *hold) isSuspended() bool { return h.suspended }

// processChain returns the process of b and its ancestors, the nearest first.
func (b *Binding) processChain() []string {
	return append([]string{b.ProcessID()}, strings.Fields(b.Ancestors)...)
}

func (n *suspension) isActive() bool { return len(n.suspended) > 0 }

// usableGrace is zero with an authority that sends no token.
func (n *suspension) usableGrace() time.Duration {
	if n.history == "" {
		return 0
	}
	return n.cfg.Grace
}

// awaitsVerdict reports whether h is not confirmed, and can wait for that beyond its hard deadline.
func (n *suspension) awaitsVerdict(h *hold) bool {
	if h.isSuspended() {
		return true
	}
	return !n.trust.isCertain() && n.holds.currentTerm(h).GraceUntil != 0
}

func (n *suspension) suspendedHolds() []*hold { return n.suspended.oldestFirst() }

// onWorkPaused ignores a report for an earlier period of uncertainty: the work has continued since.
func (n *suspension) onWorkPaused(h *hold, period boottime.Instant) {
	if period == n.trust.Since {
		h.request.pausedFor = period
	}
}

// onWorkChanged loses a suspended hold: it was suspended for other work, or for none.
func (n *suspension) onWorkChanged(h *hold) {
	n.holds.markChanged(h)
	if h.isSuspended() {
		n.losses.expireHold(h)
	}
}

// notePolicy records the policy that the authority has named for the lease of h. Without a grace, a fetched
// set of leases names no policy, so the policy from the grant stays.
func (n *suspension) notePolicy(h *hold, policy lease.OnUncleanEnd) {
	hasGrace := n.cfg.Grace > 0
	if !hasGrace && policy == "" {
		return
	}
	if hasGrace && policy == lease.ReconcileAfter {
		n.timers.set(h, refreshPolicy, n.fromNow(policyRefreshInterval))
	}
	if h.term.OnUncleanEnd != policy {
		h.term.OnUncleanEnd = policy
		n.holds.markChanged(h)
	}
}

// suspendPausedHolds cuts the connections of the holds that outlast the hard deadline.
func (n *suspension) suspendPausedHolds() {
	if n.usableGrace() == 0 || n.isActive() {
		return
	}
	wait := n.pauseReportWait()
	isPaused := n.newPauseCheck()
	for _, h := range n.holds.oldestFirst() {
		if !h.isRenewed() || n.holds.currentTerm(h).GraceUntil == 0 || h.activity != working {
			continue
		}
		if wait == 0 && !isPaused(h) { // with a wait, loseUnpausedHolds checks this later
			continue
		}
		h.suspended = true
		n.suspended[h] = true
		n.work.Suspend = append(n.work.Suspend, h.term.Key)
		n.addReport(Report{What: HoldSuspended, Lease: h.leaseRef()})
	}
	if !n.isActive() {
		return
	}
	n.timers.set(nil, endGrace, n.trust.Deadline.Add(n.cfg.Grace))
	if wait > 0 {
		n.timers.set(nil, checkPaused, n.fromNow(wait))
	}
}

// pauseReportWait returns how long to wait for reports of a pause, once the hard deadline has passed.
func (n *suspension) pauseReportWait() time.Duration {
	margin := n.cfg.Budget.Margin
	switch {
	case n.trust.isCertain() || n.trust.Since >= n.trust.Deadline: // no caller could report
		return pauseReportTimeout
	case n.hasPassed(n.trust.Deadline.Add(margin / 10)): // this process is late, and reports may be unread
		return margin / 4
	}
	return 0
}

// newPauseCheck returns a function that reports whether the work of a hold is paused. A nested caller
// cannot report that if it is paused itself, as a part of the work around it.
func (n *suspension) newPauseCheck() func(*hold) bool {
	reporters := map[string]Binding{} // by process
	for _, h := range n.holds.byKey {
		r := h.request
		if r.pausedFor != 0 && r.pausedFor == n.trust.Since && h.isPausable() {
			reporters[r.Binding.processChain()[0]] = r.Binding
		}
	}
	return func(h *hold) bool {
		if h.isGated() { // it has nothing to pause
			return true
		}
		chain := h.request.Binding.processChain()
		if _, reported := reporters[chain[0]]; reported && h.request.pausedFor == n.trust.Since {
			return true
		}
		for i := 1; i < len(chain); i++ {
			if outer, reported := reporters[chain[i]]; reported && !outer.Spares(chain[i-1]) {
				return true
			}
		}
		return false
	}
}

func (n *suspension) loseUnpausedHolds() {
	isPaused := n.newPauseCheck()
	for _, h := range n.suspendedHolds() {
		if h.isSuspended() && !isPaused(h) {
			n.losses.expireHold(h)
		}
	}
}

func (n *suspension) loseAllHolds(detail string) {
	for _, h := range n.suspendedHolds() {
		if h.isSuspended() {
			n.losses.markLost(h, lapsed, ownership.Expired, detail)
		}
	}
}

// onHoldLost also loses the suspended holds that need h. That happens before a set
// extends the trust, so none of their gates admits anything in between.
func (n *suspension) onHoldLost(h *hold, wasHeld bool, why ownership.Reason) {
	if n.suspended[h] {
		n.removeHold(h)
	}
	if !wasHeld || !n.isActive() {
		return
	}
	for _, other := range n.ties.listDependentHolds(h) {
		if other.isSuspended() {
			n.losses.markLost(other, lapsed, why, "its job has lost "+h.term.Scope.String())
		}
	}
}

func (n *suspension) removeHold(h *hold) {
	h.suspended = false
	delete(n.suspended, h)
	if !n.isActive() {
		n.timers.cancel(nil, checkPaused, endGrace)
	}
}

// compareHistory loses the suspended holds if the store may have lost data since their last
// confirmation: it may have forgotten a successor.
func (n *suspension) compareHistory(set *Set) {
	if n.cfg.Grace == 0 || set.History == n.history || set.Version.Before(n.versions.Applied) {
		return
	}
	n.loseAllHolds(historyGap)
	n.history = set.History
	n.trust.setTrust(n.trust.Trust)
}

// onTrustExtended resumes the suspended holds once the hard deadline lies ahead again.
func (n *suspension) onTrustExtended() {
	if n.hasPassed(n.trust.Deadline) {
		return
	}
	for _, h := range n.suspendedHolds() {
		n.removeHold(h)
	}
	for _, h := range n.waitingReleases.oldestFirst() {
		delete(n.waitingReleases, h)
		n.timers.set(h, repeatRelease, n.fromNow(nextStep))
	}
}

// nextStep is the shortest delay that leaves a task to a later step.
const nextStep = time.Millisecond

// repeatRelease does what a caller does after the verdict. It has a step of its own, so the confirmation is
// published first, and no hold ends while the gate still has it as suspended.
func (n *suspension) repeatRelease(h *hold) {
	if h.stage.isHeld() {
		n.callers.handleRelease(h, *h.waitingRelease)
	}
}

// deferRelease rejects the release of a suspended gated hold, and stores it for the next process.
func (n *suspension) deferRelease(h *hold, e Ending) {
	n.work.Answer.Err = ErrSuspended
	h.waitingRelease = &e
	n.records.putHold(h)
	if h.fromRestart {
		n.waitingReleases[h] = true
		n.timers.cancel(h, callerTimeout, callerRecheck) // only a first hold has them, and its release ends all
	}
}

func (n *suspension) onSessionEnded() { n.history = "" }
