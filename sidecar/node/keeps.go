package node

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A keep is stored only in the authority (DESIGN 3, Keep). The node requests it with a release, and
// passes the result to the caller.

// usesKeep reports whether the request makes or demands a keep.
func (m BasicOptions) usesKeep() bool { return m.KeepFor > 0 || m.IfKept }

// decideKeep decides whether the release of h asks for a keep. The authority still refuses one after an unknown
// outcome. Call it after interruptions.onRelease.
func (n *callers) decideKeep(h *hold, e Ending) {
	mayKeep := h.request.KeepFor > 0 && e.HandOnTo == ""
	h.keeps = mayKeep && e.Succeeded
	h.noKeepReason = ""
	if h.keeps || !mayKeep || !h.options.KeepsDespiteFailure {
		return
	}
	h.noKeepReason = findKeepObstacle(e.Result, n.accounts.covers[h.lease].Interrupted)
	h.keeps = h.noKeepReason == ""
}

// findKeepObstacle says why a job has not ended by itself with a known result, or returns "" if it has.
// wasInterrupted also covers its steps.
func findKeepObstacle(result lease.JobResult, wasInterrupted bool) string {
	switch {
	case result.ExitCode == lease.ExitTimedOut:
		return "the job has timed out"
	case wasInterrupted:
		return "the job or one of its steps was cancelled, has timed out or has crashed"
	case !result.Status.IsKnown():
		return "the job has reported no result"
	}
	return ""
}

// recordKeepResult reads from the response to the release of h whether the scope was kept.
func (h *hold) recordKeepResult(r *Reply) {
	if !h.keeps || h.term.State == ownership.Lost {
		return
	}
	keep := r.Answer.Holder
	switch {
	case r.Err != nil:
		h.markNotKept(r.errorText())
	case r.Answer.Code != lease.Done || keep == nil:
		h.markNotKept(cmp.Or(r.Answer.Detail, "the authority has released it without a keep"))
	default:
		h.term.Reason = ownership.Kept
		h.term.Detail = ""
		h.term.Successor = keep
	}
}

// markNotKept records why there is no keep, if the caller has requested one.
func (h *hold) markNotKept(why string) {
	if h.keeps && h.term.State != ownership.Lost {
		h.term.Reason, h.term.Detail = ownership.NotKept, why
	}
}
