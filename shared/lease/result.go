package lease

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// ResultRequest repeats what the release of a lease had to say. That release came after the end of the
// lease, was never sent, or was lost with a part of the store. Session is the present one of the node.
type ResultRequest struct {
	Session string
	Nonce   string
	Lease   string
	Epoch   epoch.Epoch
	// Ordinal is the one that has succeeded, or 0.
	Ordinal uint64
	// ResetFailed says why the reset hook has failed. It is empty if it has not.
	ResetFailed string
	// Survivors names processes that still run under the lease. Such a request says nothing else, and comes
	// before the release.
	Survivors string
	// StandInID is a fresh lease id, which the authority sets. Without it, no HealingHook retries on an open scope.
	StandInID string `json:"-"`
}

// namesLease reports whether r is about l, and l is a lease of the node that has sent r.
func (r ResultRequest) namesLease(l Lease, node string) bool {
	return l.ID == r.Lease && l.Epoch == r.Epoch && l.Node == node
}

// checkReporter rejects a report that is not from the present process of s. An expired session may report.
func (s Session) checkReporter(id, nonce string) *Answer {
	switch {
	case s.ID == "":
		return new(newRejection(SessionUnknown, unknownSessionDetail(id)))
	case s.Nonce != nonce:
		return new(s.resumedAnswer())
	}
	return nil
}

// RecordResult records the ordinal of a lease, and quarantines its scope after a failed reset, as the
// release would have done (DESIGN 5.9). It ends no lease and opens no scope. A failed reset no longer
// counts once its lease is settled and the scope was granted again. A retry answers AlreadyEnded.
//
// The failure of a HealingHook quarantines no scope:
// the hook runs again.
func (f Facts) RecordResult(p Policy, c Case, r ResultRequest) (Change, Answer) {
	s := c.Sessions[r.Session]
	if refused := s.checkReporter(r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	if r.Survivors != "" {
		return f.recordSurvivors(c, s, r)
	}
	isOwn := func(l Lease) bool { return r.namesLease(l, s.Node) }
	isOpenOrUnsettled := slices.ContainsFunc(c.Leases, isOwn) || slices.ContainsFunc(c.Unsettled, isOwn)
	if refused := f.CheckOwnedHere(c.Scope.Scope); refused != nil && !isOpenOrUnsettled {
		return Change{}, *refused
	}
	var ch Change
	by := "node " + s.Node
	rec := c.Scope
	if r.Ordinal > rec.Ordinal && !rec.Lowering.TakesBack(r.Epoch) {
		l := Lease{ID: r.Lease, Scope: rec.Scope, Node: s.Node, Epoch: r.Epoch, Ordinal: r.Ordinal}
		ch = rec.recordSuccess(r.Ordinal, r.Epoch)
		ch.Audit = f.auditRecordedOrdinal(by, rec, l)
	}
	isRetried := p.retriesReset(c) && (rec.State == Blocked || isOpenOrUnsettled)
	hasFailedLast := r.ResetFailed != "" && (isOpenOrUnsettled || r.Epoch >= rec.Epoch)
	if hasFailedLast && !isRetried && rec.State != Quarantined {
		ch = ch.merge(f.recordLateResetFailure(p, c.Apply(ch), by, r))
	}
	if ch.Scope == nil {
		return ch, Answer{Code: AlreadyEnded, Epoch: rec.Epoch, Detail: "the result of lease " + r.Lease + " changes nothing"}
	}
	return ch, Answer{Code: Done, Epoch: rec.Epoch}
}
