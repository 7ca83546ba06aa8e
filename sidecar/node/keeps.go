package node

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A keep lives in the authority alone (DESIGN 3, Keep). The node asks for it with a release, and
// tells the caller the answer.

// inPipeline reports whether the request makes or demands a keep.
func (m Manner) inPipeline() bool { return m.KeepFor > 0 || m.IfKept }

// noteKeep takes the answer to the release of h.
func (h *hold) noteKeep(r *Reply) {
	switch k := r.Answer.Holder; {
	case !h.keeps || h.term.State == ownership.Lost:
	case r.Err != nil:
		h.notKept(r.problem())
	case r.Answer.Code != lease.Done || k == nil:
		h.notKept(cmp.Or(r.Answer.Detail, "the authority is too old to keep a scope; upgrade the authority"))
	default:
		h.term.Reason, h.term.Detail, h.term.Successor = ownership.Kept, "", k
	}
}

// notKept tells a caller that has asked for a keep why there is none.
func (h *hold) notKept(why string) {
	if h.keeps && h.term.State != ownership.Lost {
		h.term.Reason, h.term.Detail = ownership.NotKept, why
	}
}
