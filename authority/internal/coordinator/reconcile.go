package coordinator

import (
	"context"
	"time"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// EvidenceFor is what a person needs to reconcile a scope.
func (c *Coordinator) EvidenceFor(ctx context.Context, p access.Person, text string) (Left, error) {
	if err := mayRead(p); err != nil {
		return Left{}, err
	}
	view, err := c.visible(ctx, p, text)
	if err != nil {
		return Left{}, err
	}
	return c.left(ctx, view)
}

// Blocked lists the scopes that are not open, of the person's tenants.
func (c *Coordinator) Blocked(ctx context.Context, p access.Person) ([]lease.Record, error) {
	if err := mayRead(p); err != nil {
		return nil, err
	}
	closed, err := c.cfg.Store.Closed(ctx, maxLeases)
	if err != nil {
		return nil, err
	}
	var out []lease.Record
	for _, r := range closed {
		if p.Sees(r.Scope.Tenant()) {
			out = append(out, r)
		}
	}
	return out, nil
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
	sum := digest("reconcile", []any{r.Scope, r.Reason, r.For})
	return c.byPerson(ctx, p, r.CommandID, r.Scope, sum, r.Reason, func(s scope.Scope) fold.Action {
		return fold.Reconcile(s, lease.ReconcileRequest{
			Actor: p.Principal(), LeaseID: ulid.Make().String(), Reason: r.Reason, For: r.For, Quarantined: p.May(access.Admin) == nil,
		})
	})
}

// ResolveFor records what a person found, and reopens the scope.
func (c *Coordinator) ResolveFor(ctx context.Context, p access.Person, commandID, text string, found Finding) (lease.Answer, bool, error) {
	if err := p.May(access.ForceRelease); err != nil {
		return lease.Answer{}, false, err
	}
	if err := checkFinding(found); err != nil {
		return lease.Answer{}, false, err
	}
	view, err := c.visible(ctx, p, text)
	if err != nil {
		return lease.Answer{}, false, err
	}
	said := lease.ResolveRequest{
		Actor: p.Principal(), Resolutions: found.Resolutions, Reopen: found.Reopen, Seen: found.Seen, Without: found.Without, Reason: found.Reason,
	}
	if err := c.whoIsSilent(ctx, view.Record.Scope, &said); err != nil {
		return lease.Answer{}, false, err
	}
	sum := digest("resolve", []any{text, found})
	return c.byPerson(ctx, p, commandID, text, sum, found.Seen, func(s scope.Scope) fold.Action { return fold.Resolve(s, said) })
}

// byPerson runs a person's decision about a scope that the person can see.
func (c *Coordinator) byPerson(ctx context.Context, p access.Person, commandID, text string, sum [32]byte, why string,
	action func(scope.Scope) fold.Action,
) (lease.Answer, bool, error) {
	view, err := c.visible(ctx, p, text)
	if err != nil {
		return lease.Answer{}, false, err
	}
	s := view.Record.Scope
	id, err := c.identify(p.Principal(), commandID, sum)
	if err != nil {
		return refuseCommand(err)
	}
	cmd := fold.Command{Command: id, Action: action(s)}
	a, replayed, err := c.do(ctx, cmd)
	if err == nil && !replayed {
		c.cfg.Log.Warn("decided by a person", zap.String("action", string(cmd.Action.Verb)), zap.Stringer("scope", s), zap.Stringer("epoch", a.Epoch),
			zap.String("actor", p.Principal()), zap.String("reason", why), zap.String("state", string(a.Code)), zap.String("detail", a.Detail))
	}
	return a, replayed, err
}
