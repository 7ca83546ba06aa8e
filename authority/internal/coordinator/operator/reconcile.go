package operator

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Evidence is what an operator needs to reconcile a scope. It refuses one of another site, unless this
// site still has a lease there that is not settled.
func (c *Coordinator) Evidence(ctx context.Context, p access.Person, text string) (coordinator.Left, error) {
	if err := checkReadRole(p); err != nil {
		return coordinator.Left{}, err
	}
	view, err := c.loadReadableScope(ctx, p, text)
	if err != nil {
		return coordinator.Left{}, err
	}
	left, err := c.core.Left(ctx, view)
	if err != nil {
		return coordinator.Left{}, err
	}
	if other := c.core.Facts(c.StoreNow()).Elsewhere(view.Record.Scope); other != nil {
		if left.Holder == nil && len(left.Unsettled) == 0 {
			return coordinator.Left{}, c.core.CheckOwnedHere(view.Record.Scope)
		}
		left.Record.Reason = other.Detail + ", and this is what was left here"
	}
	return ViewOf(p).redactLeft(left), nil
}

func (v View) redactLeft(l coordinator.Left) coordinator.Left {
	l.Record.Reason = v.Text(l.Record.Reason)
	if l.Holder != nil {
		l.Holder = new(v.Lease(*l.Holder))
	}
	for i, u := range l.Unsettled {
		l.Unsettled[i] = v.Lease(u)
	}
	for _, e := range l.Effects {
		if e.Observation != nil {
			e.Observation.Seen = v.Text(e.Observation.Seen)
		}
	}
	return l
}

// PersonClaim is an operator's request to reconcile a scope that is not open.
type PersonClaim struct {
	CommandID string
	Scope     string
	Reason    string
	For       time.Duration // 0: lease.DefaultReconcileFor
}

// Reconcile gives the user the lease to reconcile. A quarantined scope needs
// the right to administer.
func (c *Coordinator) Reconcile(ctx context.Context, p access.Person, r PersonClaim) (lease.Answer, bool, error) {
	if err := checkForceRoleAndReason(p, &r.Reason); err != nil {
		return lease.Answer{}, false, err
	}
	if r.For == 0 {
		r.For = lease.DefaultReconcileFor
	}
	sum := coordinator.Digest("reconcile", []any{r.Scope, r.Reason, r.For})
	notAdmin := p.MayOn(access.Admin, r.Scope)
	a, replayed, err := c.runOperatorDecision(ctx, p, r.CommandID, r.Scope, sum, r.Reason, func(s scope.Scope) decide.Action {
		return decide.Reconcile(s, lease.ReconcileRequest{
			Actor: p.Principal(), LeaseID: c.cfg.NewID(), Reason: r.Reason, For: r.For, Quarantined: notAdmin == nil,
		})
	})
	if a.Reason == lease.ScopeQuarantined && notAdmin != nil {
		a.Detail += "; a quarantined scope needs the role " + string(access.Admin) + ", which " + p.Name + " lacks on it"
	}
	return a, replayed, err
}

// Resolve records what an operator found, and reopens the scope.
func (c *Coordinator) Resolve(ctx context.Context, p access.Person, commandID, text string, found coordinator.Finding) (lease.Answer, bool, error) {
	if err := p.May(access.ForceRelease); err != nil {
		return lease.Answer{}, false, err
	}
	if err := coordinator.CheckFinding(found); err != nil {
		return lease.Answer{}, false, err
	}
	view, err := c.loadScopeWithRole(ctx, p, access.ForceRelease, text)
	if err != nil {
		return lease.Answer{}, false, err
	}
	request := lease.ResolveRequest{
		Actor: p.Principal(), Resolutions: found.Resolutions, Reopen: found.Reopen, Seen: found.Seen, Without: found.Without, Reason: found.Reason,
	}
	if err := c.core.AddSilentNodes(ctx, view.Record.Scope, &request); err != nil {
		return lease.Answer{}, false, err
	}
	sum := coordinator.Digest("resolve", []any{text, found})
	if former, ok := coordinator.ToFormerFinding(found); ok {
		sum = sum.WithFormer([]any{text, former})
	}
	return c.runOperatorDecision(ctx, p, commandID, text, sum, found.Seen, func(s scope.Scope) decide.Action { return decide.Resolve(s, request) })
}
