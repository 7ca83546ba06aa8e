package node

import "github.com/forgeyard/concurrency/shared/lease"

// recordBlock tells the caller that its release has blocked the scope. The caller of a lost hold does not
// wait for this reply, so it may miss the notice. A reset needs no operator, so it is no block.
func (h *hold) recordBlock(c ReleaseCommand, r *Reply) {
	ended := r.Answer.Lease
	if r.Err != nil || r.Answer.Code != lease.Done || ended == nil {
		return
	}
	awaitsReset := ended.IsResetDue() || h.term.OnUncleanEnd == lease.CleanAfter || h.reset.Result != ""
	if ended.Unsettled && !awaitsReset {
		h.term.BlockNotice = lease.BlockNotice(*ended, c.Quiescence)
	}
}
