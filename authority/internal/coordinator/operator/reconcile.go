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

// Evidence is what a person needs to reconcile a scope. It refuses one of another site, unless this
// site still has a lease there that is not settled.
func (c *Coordinator) Evidence(ctx context.Context, p access.Person, text string) (coordinator.Left, error) {
	if err := mayRead(p); err != nil {
		return coordinator.Left{}, err
	}
	view, err := c.visible(ctx, p, text)
	if err != nil {
		return coordinator.Left{}, err
	}
	left, err := c.core.Left(ctx, view)
	if err != nil {
		return coordinator.Left{}, err
	}
	if site := c.siteState(view.Record); site.Elsewhere != "" {
		if left.Holder == nil && len(left.Unsettled) == 0 {
			return coordinator.Left{}, c.core.Owns(view.Record.Scope)
		}
		left.Record.Reason = site.Elsewhere + ", and this is what was left here"
	}
	return ViewOf(p).left(left), nil
}

func (v View) left(l coordinator.Left) coordinator.Left {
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

// PersonClaim is a person's wish to reconcile a scope that is not open.
type PersonClaim struct {
	CommandID string
	Scope     string
	Reason    string
	For       time.Duration // 0: lease.DefaultReconcileFor
}

// Reconcile gives the person the lease to reconcile. A quarantined scope needs
// the right to administer.
func (c *Coordinator) Reconcile(ctx context.Context, p access.Person, r PersonClaim) (lease.Answer, bool, error) {
	if err := mayDecide(p, &r.Reason); err != nil {
		return lease.Answer{}, false, err
	}
	if r.For == 0 {
		r.For = lease.DefaultReconcileFor
	}
	sum := coordinator.Digest("reconcile", []any{r.Scope, r.Reason, r.For})
	notAdmin := p.MayOn(access.Admin, r.Scope)
	a, replayed, err := c.byPerson(ctx, p, r.CommandID, r.Scope, sum, r.Reason, func(s scope.Scope) decide.Action {
		return decide.Reconcile(s, lease.ReconcileRequest{
			Actor: p.Principal(), LeaseID: c.cfg.NewID(), Reason: r.Reason, For: r.For, Quarantined: notAdmin == nil,
		})
	})
	if a.Reason == lease.ScopeQuarantined && notAdmin != nil {
		a.Detail += "; a quarantined scope needs the role " + string(access.Admin) + ", which " + p.Name + " lacks on it"
	}
	return a, replayed, err
}

// Resolve records what a person found, and reopens the scope.
func (c *Coordinator) Resolve(ctx context.Context, p access.Person, commandID, text string, found coordinator.Finding) (lease.Answer, bool, error) {
	if err := p.May(access.ForceRelease); err != nil {
		return lease.Answer{}, false, err
	}
	if err := coordinator.CheckFinding(found); err != nil {
		return lease.Answer{}, false, err
	}
	view, err := c.permitted(ctx, p, access.ForceRelease, text)
	if err != nil {
		return lease.Answer{}, false, err
	}
	said := lease.ResolveRequest{
		Actor: p.Principal(), Resolutions: found.Resolutions, Reopen: found.Reopen, Seen: found.Seen, Without: found.Without, Reason: found.Reason,
	}
	if err := c.core.AddSilent(ctx, view.Record.Scope, &said); err != nil {
		return lease.Answer{}, false, err
	}
	sum := coordinator.Digest("resolve", []any{text, found})
	if former, ok := coordinator.ToFormerFinding(found); ok {
		sum = sum.WithFormer([]any{text, former})
	}
	return c.byPerson(ctx, p, commandID, text, sum, found.Seen, func(s scope.Scope) decide.Action { return decide.Resolve(s, said) })
}
