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

// Account turns an unclean end into a clean one when nothing is Unknown any
// more, and reopens the scope when that was the last thing that kept it closed
// (DESIGN 5.9). With effects still Unknown it adds them to the evidence. A retry answers
// AlreadyEnded. No account replaces a reset where the policy wants one. It never ends a lease: one
// that still counts is for Release.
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
	l.Accounted, l.Unknown = true, r.Quiescence.Unknown
	said := Change{Evidence: f.evidenceFromEffects(l, r.Quiescence.Left)}
	action := "lease-accounted"
	if l.Unknown == 0 {
		said.Evidence = append(said.Evidence, f.closeEvidenceOfLease(c, l, "settled by its node")...) // the report of an outcome may have been lost
	}
	needsReset := p.needsResetAfter(l.EndReason) || l.ResetFailure() != ""
	switch {
	case l.Unknown > 0, needsReset:
	case p.ResetHook != NoResetHook:
		l.setMark(markResetDue, "")
	default:
		l.Unsettled, action = false, "lease-settled"
	}
	if closedOnlyBySurvivors {
		l.Unsettled, action = false, "lease-settled"
	}
	said.Leases = []Lease{l}
	said.Audit = []Audit{f.newAuditLine("node "+s.Node, action, l, fmt.Sprintf("effects with an unknown outcome: %d", l.Unknown))}
	ch = ch.merge(said)
	if reopened, ok := f.reopenIfSettled(c.Apply(said), "node "+s.Node, "its node has settled every effect"); ok && !f.mayBeUncheckedSinceTakeover(p, c.Scope, l) {
		ch = ch.merge(reopened)
	}
	return ch, Answer{Code: Done, Lease: &l, Epoch: c.Scope.Epoch}
}

// closeEvidenceOfLease marks the unresolved effects of l as reconciled.
func (f Facts) closeEvidenceOfLease(c Case, l Lease, why string) []Evidence {
	var out []Evidence
	for _, e := range c.Evidence {
		if e.Effect.Lease == l.ID && e.Unresolved() {
			e.Effect.State, e.Effect.Reason = effect.Reconciled, why
			e.Effect.SettledAt, e.ReportedAt = f.Stamp(), f.Stamp()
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
	rec.State, rec.Reason, rec.Forgotten, rec.ForgottenAt = Open, "", false, time.Time{}
	ch := Change{Scope: &rec, Audit: []Audit{line}}
	for _, l := range c.Unsettled {
		l.Unsettled = false
		ch.Leases = append(ch.Leases, l)
	}
	return ch
}
