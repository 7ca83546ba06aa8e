package people

import (
	"context"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
)

// listed is the scope that a list is of, for a person who may read lists. Without
// text it is the zero one; without node the list is of every node.
func listed(p access.Person, text, node string) (scope.Scope, error) {
	if err := mayRead(p); err != nil {
		return scope.Scope{}, err
	}
	if node != "" {
		if err := input.Node(node); err != nil {
			return scope.Scope{}, err
		}
	}
	if text == "" {
		return scope.Scope{}, nil
	}
	return input.Scope("scope", text)
}

// visible reads a scope for a person. One that was never used, and one of a
// tenant that is not the person's, are both ErrNotFound with the same words.
func (c *Coordinator) visible(ctx context.Context, p access.Person, text string) (store.ScopeView, error) {
	s, err := input.Scope("scope", text)
	if err != nil {
		return store.ScopeView{}, err
	}
	notFound := fmt.Errorf("scope %s: %w: it was never used, or its tenant is not one of yours", s, coordinator.ErrNotFound)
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
	return input.Text("reason", *reason, input.MaxReason)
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
