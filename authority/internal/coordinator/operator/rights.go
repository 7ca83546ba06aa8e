package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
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
		if err := input.CheckNode(node); err != nil {
			return scope.Scope{}, err
		}
	}
	if text == "" {
		return scope.Scope{}, nil
	}
	return input.ParseScope("scope", text)
}

// visible reads a scope for a person with the role Read on it.
func (c *Coordinator) visible(ctx context.Context, p access.Person, text string) (store.ScopeView, error) {
	return c.permitted(ctx, p, access.Read, text)
}

// permitted reads a scope for a person with the role on it. One that was never used, and
// one that the person can neither read nor act on, are both ErrNotFound with the same words.
// Of another site's scope it has what this site still has, or else it fails with the name of that site.
func (c *Coordinator) permitted(ctx context.Context, p access.Person, role access.Role, text string) (store.ScopeView, error) {
	s, err := input.ParseScope("scope", text)
	if err != nil {
		return store.ScopeView{}, err
	}
	notFound := notFoundFor(p, s)
	if err := mayOn(p, role, s.String(), notFound); err != nil {
		return store.ScopeView{}, err
	}
	view, err := c.core.Scope(ctx, s)
	if err != nil {
		return store.ScopeView{}, err
	}
	if view.Record.Epoch == 0 && len(view.Leases) == 0 && view.Record.Queued == 0 && view.Record.Ordinal == 0 && !c.siteState(view.Record).matters() {
		promised, err := c.cfg.Store.Promises(ctx, store.PromiseFilter{On: s.String(), Ended: true, Limit: 1})
		if err != nil {
			return store.ScopeView{}, err
		}
		if len(promised) == 0 {
			return store.ScopeView{}, cmp.Or(c.core.Owns(s), notFound)
		}
	}
	return view, nil
}

// notFoundFor is the error for a scope that was never used or is hidden. Its words depend on
// the person's rights alone, so they do not tell the two apart.
func notFoundFor(p access.Person, s scope.Scope) error {
	or := "its tenant is not one of yours"
	if tenant := access.WholeTenant(s.Tenant()); p.MayOnPart(access.Read, tenant) && p.MayOn(access.Read, tenant) != nil {
		or = "none of your patterns matches it"
	}
	return fmt.Errorf("scope %s: %w: it was never used, or %s", s, coordinator.ErrNotFound, or)
}

// mayOn checks a role on a scope or pattern. A person who may read there is told which role
// is missing. Anybody else gets the error hidden (I10).
func mayOn(p access.Person, role access.Role, scopeOrPattern string, hidden error) error {
	err := p.MayOn(role, scopeOrPattern)
	if err != nil && p.MayOn(access.Read, scopeOrPattern) != nil {
		return hidden
	}
	return err
}

// mayAdminister fails unless the person has the role Admin on all of each tenant. An empty
// list stands for all tenants.
func mayAdminister(p access.Person, tenants []string) error {
	if len(tenants) == 0 {
		return p.MayOn(access.Admin, access.AllTenants)
	}
	for _, t := range tenants {
		if err := p.MayOn(access.Admin, access.WholeTenant(t)); err != nil {
			return err
		}
	}
	return nil
}

// mayAdministerSome is the first check of every request about nodes and join tokens. A node
// can take any scope of its tenants, so the role Admin on a pattern is not enough.
func mayAdministerSome(p access.Person) error {
	if err := p.May(access.Admin); err != nil {
		return err
	}
	if !slices.ContainsFunc(p.TenantsWith(access.Admin), func(t string) bool { return mayAdminister(p, []string{t}) == nil }) {
		return &access.DeniedError{Person: p.Name, Role: access.Admin, On: "a whole tenant"}
	}
	return nil
}

// mayDecide is the first check of every decision about a scope that needs a reason, which it
// frees of surrounding blanks. byPerson checks the role on the scope itself.
func mayDecide(p access.Person, reason *string) error {
	if err := p.May(access.ForceRelease); err != nil {
		return err
	}
	*reason = strings.TrimSpace(*reason)
	return input.CheckText("reason", *reason, input.MaxReason)
}

// mayRead is the check of every read for people.
func mayRead(p access.Person) error { return p.May(access.Read) }
