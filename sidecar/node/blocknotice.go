package node

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// recordBlock tells the caller that its release has blocked the scope. A hold that was lost, or not kept or
// handed on as asked, keeps that detail. A reset needs no operator, so it is no block.
func (h *hold) recordBlock(c ReleaseCommand, r *Reply) {
	ended := r.Answer.Lease
	if r.Err != nil || r.Answer.Code != lease.Done || ended == nil {
		return
	}
	awaitsReset := ended.IsResetDue() || h.term.OnUncleanEnd == lease.CleanAfter || h.reset.Result != ""
	isPlainRelease := h.term.State != ownership.Lost && h.term.Reason == ownership.ReleasedByCaller && h.noHandOnReason == ""
	if ended.Unsettled && !awaitsReset && isPlainRelease {
		h.term.Cause = string(lease.ScopeBlocked)
		h.term.Detail = lease.BlockNotice(*ended, c.Quiescence)
	}
}
