package lease

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// ActionOrdinalRecorded is the action in the audit log for an ordinal that no release has recorded.
const ActionOrdinalRecorded = "ordinal-recorded"

// ResultRequest repeats what the release of a lease had to say. That release came after the end of the
// lease, was never sent, or was lost with a part of the store. Session is the present one of the node.
type ResultRequest struct {
	Session     string
	Nonce       string
	Lease       string
	Epoch       epoch.Epoch
	Ordinal     uint64 // the ordinal that has succeeded; 0: none
	ResetFailed string // why the reset hook failed; empty: it did not
	// Survivors names processes that still run under the lease. Such a request says nothing else, and comes
	// before the release.
	Survivors string
}

// RecordResult records the ordinal of a lease, and quarantines its scope after a failed reset, as the
// release would have done (DESIGN 5.9). It ends no lease and opens no scope. A failed reset no longer
// counts once its lease is settled and the scope was granted again. A retry answers AlreadyEnded.
func RecordResult(f Facts, c Case, r ResultRequest) (Change, Answer) {
	return f.RecordResult(Policy{}, c, r)
}

// RecordResult is the function RecordResult under a policy. The failure of a HealingHook quarantines no scope
// that is blocked, or that the end of its lease will block: the hook runs again there.
func (f Facts) RecordResult(p Policy, c Case, r ResultRequest) (Change, Answer) {
	s := c.Sessions[r.Session]
	switch {
	case s.ID == "":
		return Change{}, newRejection(SessionUnknown, unknownSessionDetail(r.Session))
	case s.Nonce != r.Nonce:
		return Change{}, newRejection(WrongNonce, "another process of node "+s.Node+" resumed session "+r.Session)
	case r.Survivors != "":
		return f.recordSurvivors(c, s, r)
	}
	isOwn := func(l Lease) bool { return l.ID == r.Lease && l.Epoch == r.Epoch && l.Node == s.Node }
	isOpenOrUnsettled := slices.ContainsFunc(c.Leases, isOwn) || slices.ContainsFunc(c.Unsettled, isOwn)
	if refused := f.Elsewhere(c.Scope.Scope); refused != nil && !isOpenOrUnsettled {
		return Change{}, *refused
	}
	var ch Change
	by := "node " + s.Node
	rec := c.Scope
	if r.Ordinal > rec.Ordinal && !rec.Lowering.TakesBack(r.Epoch) {
		l := Lease{ID: r.Lease, Scope: rec.Scope, Node: s.Node, Epoch: r.Epoch}
		reason := fmt.Sprintf("ordinal %d has succeeded; the highest known was %d", r.Ordinal, rec.Ordinal)
		ch = rec.recordSuccess(r.Ordinal, r.Epoch)
		ch.Audit = []Audit{f.newAuditLine(by, ActionOrdinalRecorded, l, reason)}
	}
	isRetried := p.ResetHook == HealingHook && (rec.State == Blocked || isOpenOrUnsettled)
	hasFailedLast := r.ResetFailed != "" && (isOpenOrUnsettled || r.Epoch >= rec.Epoch)
	if hasFailedLast && !isRetried && rec.State != Quarantined {
		ch = ch.merge(f.quarantineAfterFailedReset(c.Apply(ch), by, r.ResetFailed))
	}
	if ch.Scope == nil {
		return ch, Answer{Code: AlreadyEnded, Epoch: rec.Epoch, Detail: "the result of lease " + r.Lease + " changes nothing"}
	}
	return ch, Answer{Code: Done, Epoch: rec.Epoch}
}
