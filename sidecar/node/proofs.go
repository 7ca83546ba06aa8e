package node

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Bypass says whether the job of a lease may have acted without the sidecar. The cover of the lease stores it.
type Bypass string

const (
	// BypassUnknown is for a job that is not confined. Data 0.9: each lease that its sidecar has had gets it too.
	BypassUnknown Bypass = ""
	// BypassUnreported is for a confined job whose caller reports a bypass only with its release.
	BypassUnreported Bypass = "unreported"
	// BypassNone says that there was none, and that one would be stored before it begins.
	BypassNone Bypass = "none"
	// BypassPossible is for a confined job that has a device, or whose run has reported a way out. It is final.
	BypassPossible Bypass = "possible"
)

// ReportBypass says that the job of a hold gets a way out that the sidecar does not see. The job may use that when
// the Write of the step has succeeded.
type ReportBypass struct{ Hold ownership.Key }

func (e ReportBypass) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.proofs.markJobBypassed(h.request) })
}

// proofs decides whether the job of a lease cannot have written (DESIGN 5.9). That needs two stored facts, so it
// outlasts the process: the cover rules out a bypass, and the journal rules out a write through the sidecar.
type proofs struct{ *Node }

// hasSentNoWrite reports whether the job of a lease has provably started no remote work so far.
func (n *proofs) hasSentNoWrite(id string) bool {
	c := n.accounts.covers[id]
	if c.Bypass != BypassNone || c.Journal != n.cfg.Journal {
		return false
	}
	return !n.cfg.MayHaveWritten(id)
}

// hasJobSentNoWrite is hasSentNoWrite for each lease that the job of h has. The command of one lease may have used a
// provider that only another one allows.
func (n *proofs) hasJobSentNoWrite(h *hold) bool {
	mayHaveWritten := func(other *hold) bool { return other.wasOwned() && other.lease != "" && !n.hasSentNoWrite(other.lease) }
	return n.hasSentNoWrite(h.lease) && !h.request.hasHoldInJob(mayHaveWritten)
}

// hasKilledRunLeftNothing needs a reboot too. No run sees a connection to a daemon of its machine that is no provider,
// and such a daemon goes on with the request of a killed client.
func (n *proofs) hasKilledRunLeftNothing(h *hold) bool {
	hasRebooted := n.accounts.covers[h.lease].BootID != n.cfg.BootID
	return hasRebooted && n.hasJobSentNoWrite(h)
}

// chooseBypass returns the Bypass for a new cover of h. A request inside a confined run is in the network of that
// run, which reports for both.
func (n *proofs) chooseBypass(h *hold) Bypass {
	r := h.request
	if !r.Confined || !r.isForWork() || h.isUse() { // a use gets its cover only after it has begun
		return BypassUnknown
	}
	isWatched := func(other *hold) bool { return other.stage.isHeld() && n.findBypass(other) == BypassNone }
	switch {
	case n.mayJobHaveBypassed(r):
		return BypassPossible
	case r.isDetached(): // it can outlast the run around it
		return BypassUnreported
	case r.ReportsBypass || r.hasHoldInJob(isWatched):
		return BypassNone
	}
	return BypassUnreported
}

func (n *proofs) findBypass(h *hold) Bypass { return n.accounts.covers[h.lease].Bypass }

// mayJobHaveBypassed counts a device as a bypass, because no gate sees its ports.
func (n *proofs) mayJobHaveBypassed(r *request) bool {
	return r.hasHoldInJob(func(h *hold) bool {
		hasDevice := h.stage != asked && h.term.Scope.Kind() == scope.Device
		return hasDevice || n.findBypass(h) == BypassPossible
	})
}

// hasHoldInJob reports whether a hold of r, or of another member of its job, matches.
func (r *request) hasHoldInJob(matches func(*hold) bool) bool {
	for first := range r.members {
		if slices.ContainsFunc(first.request.holds, matches) {
			return true
		}
	}
	return slices.ContainsFunc(r.holds, matches)
}

// reviewJob follows a grant to r or a new binding of it, which both wait for the Write of the step.
func (n *proofs) reviewJob(r *request) {
	if n.mayJobHaveBypassed(r) {
		n.markJobBypassed(r)
		return
	}
	for _, h := range r.holds {
		if r.isDetached() {
			n.storeBypass(h.lease, BypassUnreported)
		}
	}
}

// markJobBypassed marks each lease of the job of r, because nobody knows which scope a bypass concerns.
func (n *proofs) markJobBypassed(r *request) {
	for _, member := range r.listJob() {
		for _, h := range member.holds {
			n.storeBypass(h.lease, BypassPossible)
		}
	}
}

// storeBypass also stores a value that the cover has already, because its last write may have failed.
func (n *proofs) storeBypass(id string, b Bypass) {
	c := n.accounts.covers[id]
	if c.Bypass == BypassUnknown {
		return
	}
	c.Bypass = b
	n.accounts.covers[id] = c
	n.records.addChanges(c)
	n.work.Write.Sync = true
}

// onRelease takes the word of a caller whose job has ended. A run does not check for a bypass after a success.
func (n *proofs) onRelease(h *hold, e Ending) {
	if e.Bypassed {
		n.markJobBypassed(h.request)
		return
	}
	c := n.accounts.covers[h.lease]
	if c.Bypass != BypassUnreported || e.Result.Status == lease.JobSucceeded {
		return
	}
	isFirstRelease := h.activity != finished
	if isFirstRelease && n.knowsWholeJob(h) {
		c.Bypass = BypassNone
		n.interruptions.updateCover(h.lease, c)
	}
}

// knowsWholeJob reports whether the caller of h would know of a bypass under its lease. A step does not know the rest
// of its job. And only a run asks the run around it, which may not have reported yet.
func (n *proofs) knowsWholeJob(h *hold) bool {
	if h.shared || n.sharing.findRemainingSharer(h) != nil {
		return false
	}
	isSilentRun := func(other *hold) bool { return other.request.Binding.Supervised && n.findBypass(other) != BypassNone }
	return h.request.Binding.Supervised || !h.request.hasHoldInJob(isSilentRun)
}

// restoreProofs follows the loading of the covers.
//
// Peer 0.9: it keeps the Bypass of a cover that it does not rewrite, although it stores no bypass.
func (n *proofs) restoreProofs(stored Stored) {
	if stored.HasStartMarker {
		return
	}
	for _, c := range stored.Covers {
		n.storeBypass(c.Lease, BypassUnknown)
	}
	n.records.addChanges(StartMarker{})
}
