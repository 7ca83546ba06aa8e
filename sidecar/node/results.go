package node

import (
	"cmp"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxResults bounds the recorded results that a node keeps for a data loss.
const maxResults = 1024

// results keeps the successful ordinal and the failed reset of a lease, and sends them if no release has
// recorded them in the present generation: the release came late, or the store has lost it (DESIGN 5.9).
// After a data loss, an interruption is such a result too.
type results struct {
	*Node
	byLease    map[string]LeaseResult
	unrecorded map[string]bool  // by lease
	inFlight   map[string]bool  // by lease
	generation epoch.Generation // of the last response; 0: none yet

	deferredClose *Close // waits for the response to an interruption
}

// restoreResults loads the results of previous processes.
func (n *results) restoreResults(stored []LeaseResult) {
	for _, r := range stored {
		if r.RecordedIn != 0 && r.At.Before(n.now.Wall.Add(-coverRetention)) {
			n.records.addChanges(DeleteResult(r.Lease))
			continue
		}
		n.byLease[r.Lease] = r
		if r.RecordedIn == 0 {
			n.unrecorded[r.Lease] = true
		}
	}
}

// storeSuccess stores the ordinal of a hold that has succeeded.
func (n *results) storeSuccess(h *hold) {
	if h.hasLeaseSucceeded() && h.options.Ordinal != 0 {
		r := n.resultOf(h.lease, h.term.Scope, h.term.Epoch)
		r.Ordinal = h.options.Ordinal
		n.putResult(r)
	}
}

// storeReset stores the outcome of a reset hook. One that runs again after a restart replaces a failure.
func (n *results) storeReset(h *hold) {
	r := n.resultOf(h.lease, h.term.Scope, h.term.Epoch)
	if h.reset.Result != ResetInterrupted && r.ResetFailed != h.reset.Note {
		r.ResetFailed = h.reset.Note
		n.putResult(r)
	}
}

// storeInterruption stores that the job of a lease from another generation did not end by itself. A data loss may
// have erased that lease, and the authority then asks for no account of it.
func (n *results) storeInterruption(id string) {
	c := n.accounts.covers[id]
	areGenerationsKnown := n.generation != 0 && c.Epoch.Generation() != 0
	// At a site, a data loss can raise the generation of the authority to just that of the epoch.
	isOfOtherGeneration := c.Epoch.Generation() != n.generation || c.SetGeneration != n.generation
	mayBeErased := areGenerationsKnown && isOfOtherGeneration
	if !c.Interrupted || !mayBeErased {
		return
	}
	if n.accounts.mayActUnder(id) { // the job around an interrupted step may still succeed
		return
	}
	if n.proofs.hasSentNoWrite(id) {
		return
	}
	r := n.resultOf(id, c.Scope, c.Epoch)
	if !r.Interrupted {
		r.Interrupted = true
		r.IsJob = c.IsJob
		n.putResult(r)
	}
}

// isReportingInterruption reports whether the authority has yet to respond to an interruption.
func (n *results) isReportingInterruption() bool {
	for id := range n.inFlight {
		if n.byLease[id].Interrupted {
			return true
		}
	}
	return false
}

// resultOf returns the stored result of a grant, or an empty one.
func (n *results) resultOf(id string, s scope.Scope, e epoch.Epoch) LeaseResult {
	if r := n.byLease[id]; r.Epoch == e {
		return r
	}
	return LeaseResult{Lease: id, Scope: s, Epoch: e, At: n.now.Wall}
}

func (n *results) putResult(r LeaseResult) {
	r.RecordedIn = 0
	n.byLease[r.Lease] = r
	n.unrecorded[r.Lease] = true
	n.records.addChanges(r)
}

// hasSucceeded reports whether an ordinal has succeeded under this grant.
func (n *results) hasSucceeded(l *lease.Lease) bool {
	return n.byLease[l.ID].Ordinal != 0 && n.byLease[l.ID].Epoch == l.Epoch
}

// hasUnrecordedFailure reports whether the authority has yet to learn of a failed reset.
func (n *results) hasUnrecordedFailure(id string) bool {
	return n.unrecorded[id] && n.byLease[id].ResetFailed != ""
}

// onReleased handles a release that has ended its lease. failed is what it said of the reset hook.
func (n *results) onReleased(c ReleaseCommand, failed string, in epoch.Generation) {
	r, ok := n.byLease[c.Lease]
	if !ok || r.leaseRef() != c.LeaseRef {
		return
	}
	carriedOrdinal := c.Succeeded || r.Ordinal == 0
	if carriedOrdinal && r.ResetFailed == failed {
		n.markRecorded(r, in)
	}
}

// markRecorded notes in which generation the authority has recorded r. It drops the results that r replaces,
// and the oldest one beyond maxResults.
func (n *results) markRecorded(r LeaseResult, in epoch.Generation) {
	r.RecordedIn = in
	n.byLease[r.Lease] = r
	n.records.addChanges(r)
	if in >= n.generation {
		delete(n.unrecorded, r.Lease)
	}
	var replaced []string
	oldest := r
	for id, other := range n.byLease {
		if n.unrecorded[id] || id == r.Lease {
			continue
		}
		isReplaced := other.Scope == r.Scope && other.Epoch < r.Epoch && other.Ordinal <= r.Ordinal
		if isReplaced {
			replaced = append(replaced, id)
			continue
		}
		isOlder := cmp.Or(other.At.Compare(oldest.At), cmp.Compare(id, oldest.Lease)) < 0
		if isOlder {
			oldest = other
		}
	}
	if len(n.byLease)-len(replaced) > maxResults {
		replaced = append(replaced, oldest.Lease)
	}
	for _, id := range slices.Sorted(slices.Values(replaced)) {
		delete(n.byLease, id)
		delete(n.unrecorded, id)
		n.records.addChanges(DeleteResult(id))
	}
}

// onGeneration handles the generation of a response, and retries what is unrecorded. A new one may follow
// a data loss.
func (n *results) onGeneration(g epoch.Generation) {
	if g != n.generation {
		n.generation = g
		for id, r := range n.byLease {
			if r.RecordedIn != g {
				n.unrecorded[id] = true
			}
		}
		for _, id := range slices.Sorted(maps.Keys(n.accounts.covers)) {
			n.storeInterruption(id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(n.unrecorded)) {
		n.sendIfUnrecorded(id)
	}
}

// sendIfUnrecorded sends the result of a lease once no hold can release it any more.
func (n *results) sendIfUnrecorded(id string) {
	if !n.unrecorded[id] || n.inFlight[id] || len(n.holds.byLease[id]) > 0 {
		return
	}
	if !n.session.isActive() || n.generation == 0 {
		return
	}
	r := n.byLease[id]
	n.inFlight[id] = true
	c := lateResultCommand{
		LeaseRef:    r.leaseRef(),
		ordinal:     r.Ordinal,
		resetFailed: r.ResetFailed,
		interrupted: r.Interrupted,
		isJob:       r.IsJob,
		generation:  n.generation,
	}
	n.session.sendCommand(c.toCommand())
}

func (n *results) handleResultReply(reply *Reply) {
	c := reply.To.Command.lateResult
	delete(n.inFlight, c.Lease)
	if r := n.byLease[c.Lease]; r.leaseRef() == c.LeaseRef { // otherwise the result was dropped or replaced meanwhile
		n.applyResultReply(r, reply)
	}
	n.accounts.countOwedEffects(c.Lease)
	if e := n.deferredClose; e != nil {
		n.deferredClose = nil
		n.session.closeIfIdle(*e)
	}
}

func (n *results) applyResultReply(r LeaseResult, reply *Reply) {
	c := reply.To.Command.lateResult
	a := reply.Answer
	switch {
	case reply.Err == nil && isDoneOrEnded(a):
		n.markRecorded(r, c.generation)
	case reply.isMalformed(), a.Reason == lease.ForeignTenant, a.Reason == lease.NotAllowed, a.Reason == lease.OtherSite:
		n.addReport(Report{What: ResultRefused, Lease: c.LeaseRef, Detail: reply.errorText()})
		n.markRecorded(r, c.generation) // a retry cannot help, and the account must not wait for ever
	default: // retried after the next heartbeat
		n.addReport(Report{What: ResultFailed, Lease: c.LeaseRef, Detail: reply.errorText()})
	}
}

func (n *results) onSessionEnded() {
	clear(n.inFlight)
	if n.deferredClose != nil { // no session is left to close
		n.deferredClose = nil
		n.work.Closed = &Result{}
	}
}
