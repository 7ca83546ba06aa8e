package coordinator

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ForceRelease is a person's decision to end a lease: exact scope, the epoch
// that the person saw, and a reason (FC-84).
type ForceRelease struct {
	CommandID          string
	Scope              string
	Epoch              epoch.Epoch
	Reason             string
	AcceptUnreconciled bool
}

// ForceRelease ends the lease that p names. A live holder drains first; the
// answer says so and how long it can take (FC-90).
func (c *Coordinator) ForceRelease(ctx context.Context, p access.Person, r ForceRelease) (lease.Answer, bool, error) {
	if err := mayDecide(p, &r.Reason); err != nil {
		return lease.Answer{}, false, err
	}
	if r.Epoch == 0 {
		return lease.Answer{}, false, &InputError{Field: "epoch", Value: "0", Problem: "must be the epoch of the holder that you saw; `forgeyard concurrency explain` shows it"}
	}
	sum := digest("force-release", []any{r.Scope, r.Epoch, r.Reason, r.AcceptUnreconciled})
	return c.byPerson(ctx, p, r.CommandID, r.Scope, sum, r.Reason, func(s scope.Scope) fold.Action {
		return fold.ForceRelease(s, lease.ForceReleaseRequest{
			Epoch: r.Epoch, Actor: p.Principal(), Reason: r.Reason, AcceptUnreconciled: r.AcceptUnreconciled,
		})
	})
}

// LowerOrdinal is a person's decision that the highest ordinal of a scope was a mistake:
// exact scope, the ordinal that the person saw, and a reason.
type LowerOrdinal struct {
	CommandID string
	Scope     string
	From, To  uint64
	Reason    string
}

// LowerOrdinal lowers the highest successful ordinal of a scope, so that runs with smaller
// ordinals are accepted again.
func (c *Coordinator) LowerOrdinal(ctx context.Context, p access.Person, r LowerOrdinal) (lease.Answer, bool, error) {
	if err := mayDecide(p, &r.Reason); err != nil {
		return lease.Answer{}, false, err
	}
	sum := digest("lower-ordinal", []any{r.Scope, r.From, r.To, r.Reason})
	return c.byPerson(ctx, p, r.CommandID, r.Scope, sum, r.Reason, func(s scope.Scope) fold.Action {
		return fold.LowerOrdinal(s, lease.LowerOrdinalRequest{From: r.From, To: r.To, Actor: p.Principal(), Reason: r.Reason})
	})
}

// visible reads a scope for a person. One that was never used, and one of a
// tenant that is not the person's, are both ErrNotFound with the same words.
func (c *Coordinator) visible(ctx context.Context, p access.Person, text string) (store.ScopeView, error) {
	s, err := parseScope("scope", text)
	if err != nil {
		return store.ScopeView{}, err
	}
	notFound := fmt.Errorf("scope %s: %w: it was never used, or its tenant is not one of yours", s, ErrNotFound)
	if !p.Sees(s.Tenant()) {
		return store.ScopeView{}, notFound
	}
	view, err := c.cfg.Store.Scope(ctx, s)
	if err != nil {
		return store.ScopeView{}, err
	}
	if view.Record.Epoch == 0 && len(view.Leases) == 0 {
		promised, err := c.cfg.Store.Promises(ctx, store.PromiseFilter{On: s.String(), Ended: true, Limit: 1})
		if err != nil {
			return store.ScopeView{}, err
		}
		if len(promised) == 0 {
			return store.ScopeView{}, notFound
		}
	}
	view.Record.Scope = s
	return view, nil
}

// mayDecide is the check of every decision about a scope that needs a reason, which it
// frees of surrounding blanks.
func mayDecide(p access.Person, reason *string) error {
	if err := p.May(access.ForceRelease); err != nil {
		return err
	}
	*reason = strings.TrimSpace(*reason)
	return checkText("reason", *reason, MaxReason)
}

// mayRead is the check of every read for people.
func mayRead(p access.Person) error { return p.May(access.Read) }

// tenantsOf lists the tenants to ask a store for: one empty text for all.
func tenantsOf(p access.Person, s scope.Scope) []string {
	switch {
	case !s.IsZero() && p.Sees(s.Tenant()):
		return []string{s.Tenant()}
	case !s.IsZero():
		return nil
	case p.Sees(access.AllTenants):
		return []string{""}
	}
	return p.Tenants
}

// IsInput reports whether err is the caller's fault: malformed.
func IsInput(err error) bool {
	var input *InputError
	return errors.As(err, &input)
}
