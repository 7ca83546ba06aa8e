package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// pauseReportTimeout is how long callers may take to report their pause to a sidecar that was down, or
// paused itself, at the hard deadline.
const pauseReportTimeout = 2 * time.Second

// policyRefreshInterval is how long a connected node relies on a policy that holds connections. A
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

// awaitsVerdict reports whether h is not confirmed, and can wait for that. It can after an alarm, and with a grace.
func (n *suspension) awaitsVerdict(h *hold) bool {
	if h.isSuspended() || n.alarms.mayBePaused() {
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

// notePolicy records the policy that the authority has named for the lease of h.
func (n *suspension) notePolicy(h *hold, policy lease.OnUncleanEnd) {
	if n.cfg.Grace > 0 && ownership.AllowsHeldConnection(ownership.Term{OnUncleanEnd: policy}) {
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
	if set.History == n.history || set.Version.Before(n.versions.Applied) {
		return
	}
	n.loseAllHolds(historyGap)
	n.alarms.onHistoryChanged()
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

// ties knows which requests lie inside or around each other (DESIGN 4.9). A command works under all
// of their leases, so it can be suspended only with all of them.
//
// A tie needs less proof than a shared lease: a wrong one costs the grace, and a missing one lets a
// command resume beside a successor. A node without a grace has none.
type ties struct {
	*Node
	byProcess map[string]holdSet        // first holds, by the process for which they are held
	byJob     map[ownership.Job]holdSet // first holds that are detached or pausable, by their outermost job
}

// tieState is what ties knows of one request.
type tieState struct {
	callerChain []string // the process that has asked and its ancestors, in the form of processChain
	indexedAs   string   // its key in byProcess
	tied        holdSet  // the first holds of the requests inside and around it
	lacksGrace  bool     // one of these cannot be suspended
}

// ProcessID names p as the Spared and Ancestors of a Binding do.
func (p Process) ProcessID() string { return fmt.Sprintf("%d@%d", p.PID, p.StartTime) }

// Spares reports whether a child of the process of b is no part of its work. It takes a ProcessID.
func (b Binding) Spares(child string) bool { return slices.Contains(strings.Fields(b.Spared), child) }

// noteCallers keeps the ancestry of a new request, which its records store.
func (n *ties) noteCallers(r *request) {
	if n.cfg.Grace == 0 {
		return
	}
	for _, caller := range r.Callers {
		r.callerChain = append(r.callerChain, caller.ProcessID())
	}
}

// indexRequest lets later requests find r, under its present binding.
func (n *ties) indexRequest(r *request) {
	if n.cfg.Grace == 0 {
		return
	}
	n.unindexRequest(r)
	if process := r.process(); process.PID != 0 {
		r.indexedAs = process.ProcessID()
		addToSet(n.byProcess, r.indexedAs, r.holds[0])
	}
	if r.Job != "" && (r.isDetached() || r.Binding.Pausable) {
		addToSet(n.byJob, r.Job.Root(), r.holds[0])
	}
}

func (n *ties) unindexRequest(r *request) {
	removeFromSet(n.byProcess, r.indexedAs, r.holds[0])
	removeFromSet(n.byJob, r.Job.Root(), r.holds[0])
}

// tieRequest ties r to the requests around it, and to those of its job. Call it after each change of a
// binding, and when the gates open.
func (n *ties) tieRequest(r *request) {
	if n.cfg.Grace == 0 {
		return
	}
	n.indexRequest(r)
	for _, key := range r.enclosing {
		if outer := n.holds.byKey[key]; outer != nil {
			r.tieTo(outer.request)
		}
	}
	n.tieToAncestors(r, r.callerChain)
	if r.Binding.Pausable {
		n.tieToAncestors(r, r.Binding.processChain())
		for own := range n.byProcess[r.indexedAs] {
			r.tieTo(own.request)
		}
	}
	n.tieToJob(r)
	n.reviewGraces(r)
}

// tieToAncestors ties r to the requests of the processes above the first one of chain.
func (n *ties) tieToAncestors(r *request, chain []string) {
	for i := 1; i < len(chain); i++ {
		for outer := range n.byProcess[chain[i]] {
			if !outer.request.Binding.Spares(chain[i-1]) {
				r.tieTo(outer.request)
			}
		}
	}
}

// tieToJob ties the detached holds of a job to its commands. They have no process, and a step presents
// the key of only one of them.
func (n *ties) tieToJob(r *request) {
	if !r.isDetached() && !r.Binding.Pausable {
		return
	}
	for first := range n.byJob[r.Job.Root()] {
		other := first.request
		sameJob := r.UID == other.UID && !r.isOfAnotherJob(other)
		if sameJob && r.isDetached() != other.isDetached() {
			r.tieTo(other)
		}
	}
}

func (r *request) tieTo(other *request) {
	if r != other {
		r.addTie(other)
		other.addTie(r)
	}
}

func (r *request) addTie(other *request) {
	if r.tied == nil {
		r.tied = holdSet{}
	}
	r.tied[other.holds[0]] = true
}

// forgetRequest unties r after its last hold is removed.
func (n *ties) forgetRequest(r *request) {
	n.unindexRequest(r)
	for first := range r.tied {
		delete(first.request.tied, r.holds[0])
	}
	r.tied = nil
}

// reviewGraces decides again whether r, and each request that is tied to it, can have a grace.
func (n *ties) reviewGraces(r *request) {
	n.reviewGrace(r)
	for first := range r.tied {
		n.reviewGrace(first.request)
	}
}

// reviewGrace tells a caller beforehand that its command could not resume. That command then gets TERM
// in time, where a paused one could only be killed.
func (n *ties) reviewGrace(r *request) {
	lacksGrace := r.Binding.Pausable && n.needsUnpausableHold(r)
	if lacksGrace == r.lacksGrace {
		return
	}
	r.lacksGrace = lacksGrace
	for _, h := range r.holds {
		if h.stage.isHeld() {
			n.holds.markChanged(h)
		}
	}
}

// needsUnpausableHold reports whether the command of r needs a hold that ends at the hard deadline.
func (n *ties) needsUnpausableHold(r *request) bool {
	for first := range r.tied {
		for _, h := range first.request.holds {
			canBeSuspended := h.isPausable() || h.isGated()
			if h.stage.isHeld() && !canBeSuspended && n.needsHold(r, h) {
				return true
			}
		}
	}
	return false
}

// needsHold reports whether the command of r may not resume without h, a hold that is tied to it. Of a
// detached hold it needs only the lease, which a step that shares it can keep.
func (n *ties) needsHold(r *request, h *hold) bool {
	keepsLease := func(sharer *hold) bool {
		return sharer.isPausable() && (sharer.request == r || r.tied[sharer.request.holds[0]])
	}
	return !h.request.isDetached() || !slices.ContainsFunc(n.holds.byLease[h.term.Lease], keepsLease)
}

// listDependentHolds returns the holds that may not resume without h, the oldest first. They are the holds
// of the same request, and the holds of paused commands. A gated hold depends on no other request, just as
// when there is no outage.
func (n *ties) listDependentHolds(h *hold) []*hold {
	dependent := slices.Clone(h.request.holds)
	for _, first := range h.request.tied.oldestFirst() {
		if !first.request.isGated() && n.needsHold(first.request, h) {
			dependent = append(dependent, first.request.holds...)
		}
	}
	return dependent
}
