package node

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Cancelled says that the work under a hold was told to end. Its release may come after those of other holds of
// its job.
type Cancelled struct{ Hold ownership.Key }

func (e Cancelled) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) {
		h.request.isCancelled = true
		n.interruptions.markJob(h.request)
	})
}

// interruptions notes in the cover of a lease that its job did not end by itself. The cover outlives the hold and
// the process, so each release and each account can report that. The authority decides what follows (DESIGN 5.9).
type interruptions struct{ *Node }

// onRelease handles the release of a hold by its caller. A job that succeeds has dealt with the interruptions of
// its steps. But a trap can report a success while a run around it is being cancelled.
func (n *interruptions) onRelease(h *hold, e Ending) {
	if !h.stage.isHeld() {
		return
	}
	wasEndedByOthers := e.Result.Interruption != "" || e.isExitOfSignal() || h.yieldsToNewerJob(e.Result)
	if wasEndedByOthers || e.Crashed {
		n.markJob(h.request)
		return
	}
	hasSucceeded := e.Result.Status == lease.JobSucceeded && !h.shared
	if !hasSucceeded || !n.accounts.covers[h.lease].Interrupted {
		return
	}
	others := h.request.listJob()[1:]
	isBeingCancelled := func(r *request) bool { return r.isCancelled && r.holds[0].stage.isHeld() }
	if !slices.ContainsFunc(others, isBeingCancelled) {
		n.unmarkLease(h.lease)
	}
}

// isExitOfSignal reports whether the exit code says that a signal has ended a command. A shell adds 128 to the number of
// the signal, and Go and Python give a negative code. SIGPIPE usually comes from the script itself, as from `| head`, so
// it counts only if the caller says so.
func (e Ending) isExitOfSignal() bool {
	const shellOffset, sigpipe, lastSignal = 128, 13, 64
	signal := e.Result.ExitCode - shellOffset
	if signal == sigpipe {
		return e.Killed
	}
	return e.Result.ExitCode < 0 || (signal > 0 && signal <= lastSignal)
}

// yieldsToNewerJob reports whether the job of h was superseded, and ends without a success. That is a cancel,
// although no signal may have reached the job.
func (h *hold) yieldsToNewerJob(result lease.JobResult) bool {
	wasToldToEnd := h.term.SupersededBy != "" && !h.request.hasLeftJob
	return wasToldToEnd && result.Status != lease.JobSucceeded
}

// onEndWithoutRelease handles a hold that is lost, or whose caller is gone. A hold that is kept for debugging has
// seen its command end.
func (n *interruptions) onEndWithoutRelease(h *hold) {
	if h.stage.isHeld() && !h.request.hasLeftJob {
		n.markJob(h.request)
	}
}

// markJob marks each lease that the job of r still has, because its writes count for all of them (DESIGN 4.10).
func (n *interruptions) markJob(r *request) {
	for _, member := range r.listJob() {
		for _, h := range member.holds {
			if h.stage.isHeld() {
				n.markLease(h.lease, member.hasStartedJob() && !h.isExemptFromDefaultBlock())
			}
		}
	}
}

// isExemptFromDefaultBlock reports whether the lease of h is in shared mode, or was superseded. The authority knows
// both too, but a data loss can erase them.
func (h *hold) isExemptFromDefaultBlock() bool {
	return h.term.Grant.Shared || h.term.SupersededBy != ""
}

// isProgramJob reports whether r is of a job in Go, Python or HTTP, which starts with its grant. A controller is no
// job, because its next pass repairs what it has left.
func (r *request) isProgramJob() bool { return !r.FromCLI && !r.IsController }

// hasStartedJob reports whether r, which is held, is of a job that may have started. `forgeyard run` names its command
// before it starts it, and `forgeyard acquire` returns only after it has detached the hold.
func (r *request) hasStartedJob() bool {
	if !r.FromCLI {
		return r.isProgramJob()
	}
	hasNamedCommand := r.Binding.Work != "" || r.wasRun
	return hasNamedCommand || r.isDetached()
}

// markLease notes that the work under a lease was interrupted. Several holds can share the lease, and one of a job
// is enough.
func (n *interruptions) markLease(id string, isJob bool) {
	c := n.accounts.covers[id]
	c.Interrupted = true
	c.IsJob = c.IsJob || isJob
	n.updateCover(id, c)
}

func (n *interruptions) unmarkLease(id string) {
	c := n.accounts.covers[id]
	c.Interrupted = false
	c.IsJob = false
	n.updateCover(id, c)
}

// updateCover stores c if the lease has a cover that differs from it.
func (n *interruptions) updateCover(id string, c Cover) {
	before, isKnown := n.accounts.covers[id]
	if !isKnown || c == before {
		return
	}
	n.accounts.covers[id] = c
	n.records.addChanges(c)
}

// isConfined reports whether the job of h could act only through the sidecar. A device has ports that bypass it.
func (h *hold) isConfined() bool {
	return h.request.Confined && h.term.Scope.Kind() != scope.Device && !h.ending.Bypassed
}
