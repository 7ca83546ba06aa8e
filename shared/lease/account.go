package lease

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// AccountRequest is the report of a node about a lease of its own that ended without a
// receipt. The gate is closed and nothing is in flight; Quiescence holds what the journal
// knows. Session is the present one of the node, which need not have held the lease.
type AccountRequest struct {
	Session    string
	Nonce      string
	Lease      string
	Epoch      epoch.Epoch
	Quiescence Quiescence
}

// Account records the report of a node about a lease that has ended uncleanly. If no effect is Unknown
// any more, the lease is settled, and the scope reopens unless something else keeps it closed
// (DESIGN 5.9). Effects that are still Unknown are added to the evidence. A retry answers AlreadyEnded.
//
// An account does not replace a reset that the policy requires. It never ends a lease: use Release
// for one that has not ended.
func Account(f Facts, p Policy, c Case, r AccountRequest) (Change, Answer) {
	s := c.Sessions[r.Session]
	if refused := f.Speaks(s, r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	if r.Quiescence.Unknown < 0 {
		return Change{}, newRejection(InvalidRequest, fmt.Sprintf("unknown effects %d: must not be negative", r.Quiescence.Unknown))
	}
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	l, ok := c.findUnsettledLease(r.Lease, r.Epoch)
	if !ok || l.Node != s.Node {
		return ch, Answer{
			Code: AlreadyEnded, Epoch: c.Scope.Epoch,
			Detail: fmt.Sprintf("lease %s with epoch %d of node %s needs no account", r.Lease, r.Epoch, s.Node),
		}
	}
	closedOnlyBySurvivors := l.hasSurvivors() && p.OnUncleanEnd == FreeAfter
	l.clearSurvivors()
	l.Accounted = true
	l.Unknown = r.Quiescence.Unknown
	report := Change{Evidence: f.evidenceFromEffects(l, r.Quiescence.Left)}
	if l.Unknown == 0 {
		// The evidence may still have open effects, because the report of an outcome can be lost.
		report.Evidence = append(report.Evidence, f.closeEvidenceOfLease(c, l, "settled by its node")...)
	}

	needsReset := p.needsResetAfter(l.EndReason) || l.ResetFailure() != ""
	leftSomething := l.Unknown > 0 || needsReset
	hasHook := p.ResetHook != NoResetHook
	if !leftSomething && hasHook {
		l.setMark(markResetDue, "")
	}
	action := "lease-accounted"
	isSettled := !leftSomething && !hasHook
	if isSettled || closedOnlyBySurvivors {
		l.Unsettled = false
		action = "lease-settled"
	}

	by := "node " + s.Node
	report.Leases = []Lease{l}
	report.Audit = []Audit{f.newAuditLine(by, action, l, fmt.Sprintf("effects with an unknown outcome: %d", l.Unknown))}
	ch = ch.merge(report)
	reopened, ok := f.reopenIfSettled(c.Apply(report), by, "its node has settled every effect")
	if ok && !f.mayBeUncheckedSinceTakeover(p, c.Scope, l) {
		ch = ch.merge(reopened)
	} else {
		ch = ch.merge(c.Apply(report).updateBlockReasonAfterAccount(p, l, r.Quiescence))
	}
	return ch, Answer{Code: Done, Lease: &l, Epoch: c.Scope.Epoch}
}

// closeEvidenceOfLease marks the unresolved effects of l as reconciled.
func (f Facts) closeEvidenceOfLease(c Case, l Lease, why string) []Evidence {
	var out []Evidence
	for _, e := range c.Evidence {
		if e.Effect.Lease == l.ID && e.Unresolved() {
			e.Effect.State = effect.Reconciled
			e.Effect.Reason = why
			e.Effect.SettledAt = f.Stamp()
			e.ReportedAt = f.Stamp()
			out = append(out, e)
		}
	}
	return out
}

func (c Case) findUnsettledLease(id string, e epoch.Epoch) (Lease, bool) {
	for _, l := range c.Unsettled {
		if l.ID == id && l.Epoch == e {
			return l, true
		}
	}
	return Lease{}, false
}

// reopenIfSettled opens a blocked scope that nothing keeps closed any more.
func (f Facts) reopenIfSettled(c Case, by, why string) (Change, bool) {
	if c.Scope.State != Blocked || c.Scope.Forgotten || len(c.Unsettled) > 0 {
		return Change{}, false
	}
	return f.openScope(c, by, "scope-reopened", why), true
}

// openScope clears everything that keeps a scope closed.
func (f Facts) openScope(c Case, by, action, why string) Change {
	rec := c.Scope
	line := f.newAuditLine(by, action, Lease{Scope: rec.Scope, Epoch: rec.Epoch}, joinDetail(why, rec.Reason))
	if rec.Forgotten {
		line.Reason = joinDetail(line.Reason, mayBeLost)
	}
	rec.State = Open
	rec.Reason = ""
	rec.Forgotten = false
	rec.ForgottenAt = time.Time{}
	ch := Change{Scope: &rec, Audit: []Audit{line}}
	for _, l := range c.Unsettled {
		l.Unsettled = false
		ch.Leases = append(ch.Leases, l)
	}
	return ch
}
