package operator

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// checkListFilters checks the role Read and the filters of a list, and returns the scope of text.
// That is zero for an empty text. An empty node selects every node.
func checkListFilters(p access.Operator, text, node string) (scope.Scope, error) {
	if err := checkReadRole(p); err != nil {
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

// loadReadableScope reads a scope for a user with the role Read on it.
func (c *Coordinator) loadReadableScope(ctx context.Context, p access.Operator, text string) (store.ScopeView, error) {
	return c.loadScopeWithRole(ctx, p, access.Read, text)
}

// loadScopeWithRole reads a scope for a user with the role on it. One that was never used, and
// one that the user can neither read nor act on, are both ErrNotFound with the same words.
// Of another site's scope it has what this site still has, or else it fails with the name of that site.
func (c *Coordinator) loadScopeWithRole(ctx context.Context, p access.Operator, role access.Role, text string) (store.ScopeView, error) {
	s, err := input.ParseScope("scope", text)
	if err != nil {
		return store.ScopeView{}, err
	}
	notFound := scopeNotFoundError(p, s)
	if err := checkRoleOrHide(p, role, s.String(), notFound); err != nil {
		return store.ScopeView{}, err
	}
	view, err := c.core.Scope(ctx, s)
	if err != nil {
		return store.ScopeView{}, err
	}
	isKnown, err := c.isKnownScope(ctx, view, role)
	if err != nil {
		return store.ScopeView{}, err
	}
	if !isKnown {
		return store.ScopeView{}, cmp.Or(c.core.CheckOwnedHere(s), notFound)
	}
	return view, nil
}

// isKnownScope reports whether there is anything to show or to decide about the scope.
func (c *Coordinator) isKnownScope(ctx context.Context, view store.ScopeView, role access.Role) (bool, error) {
	rec := view.Record
	wasGranted := rec.Epoch != 0 || len(view.Leases) > 0
	if wasGranted || rec.Queued != 0 || rec.HighestOrdinal() != 0 {
		return true, nil
	}
	inv := c.core.Inventory()
	isListed := inv.Find(rec.Scope) != nil || len(inv.Pool(rec.Scope)) > 0
	if isListed && role == access.Read && c.core.CheckOwnedHere(rec.Scope) == nil {
		return true, nil
	}
	site, err := c.readSiteState(ctx, rec)
	if err != nil || site.isWorthReporting() {
		return true, err
	}
	if rec.Forgotten {
		// A data loss closes every unseen name, also a mistyped one. An operator can open any of them,
		// but a reader finds only those that a job has asked for.
		stored, err := c.cfg.Store.Scope(ctx, rec.Scope)
		if err != nil || stored.Record.Forgotten || role != access.Read {
			return true, err
		}
	}
	reservations, err := c.cfg.Store.ListReservations(ctx, store.ReservationFilter{On: rec.Scope.String(), Ended: true, Limit: 1})
	return len(reservations) > 0, err
}

// scopeNotFoundError is the error for a scope that was never used or is hidden. Its words depend on
// the user's rights alone, so they do not tell the two apart.
func scopeNotFoundError(p access.Operator, s scope.Scope) error {
	or := "its tenant is not one of yours"
	if tenant := access.WholeTenant(s.Tenant()); p.MayOnPart(access.Read, tenant) && p.MayOn(access.Read, tenant) != nil {
		or = "none of your patterns matches it"
	}
	return fmt.Errorf("scope %s: %w: it was never used, or %s", s, coordinator.ErrNotFound, or)
}

// checkRoleOrHide checks a role on a scope or pattern. A user who may read there is told which role
// is missing. Anybody else gets the error hidden (I10).
func checkRoleOrHide(p access.Operator, role access.Role, scopeOrPattern string, hidden error) error {
	err := p.MayOn(role, scopeOrPattern)
	if err != nil && p.MayOn(access.Read, scopeOrPattern) != nil {
		return hidden
	}
	return err
}

// checkAdminOfTenants fails unless the user has the role Admin on all of each tenant. An empty
// list stands for all tenants.
func checkAdminOfTenants(p access.Operator, tenants []string) error {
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

// checkAdminOfAnyTenant is the first check of every request about nodes and join tokens. A node
// can take any scope of its tenants, so the role Admin on a pattern is not enough.
func checkAdminOfAnyTenant(p access.Operator) error {
	if err := p.May(access.Admin); err != nil {
		return err
	}
	if !slices.ContainsFunc(p.TenantsWith(access.Admin), func(t string) bool { return checkAdminOfTenants(p, []string{t}) == nil }) {
		return &access.DeniedError{Operator: p.Name, Role: access.Admin, On: "a whole tenant"}
	}
	return nil
}

// checkForceRoleAndReason is the first check of every decision about a scope that needs a reason, which it
// trims. runOperatorDecision checks the role on the scope itself.
func checkForceRoleAndReason(p access.Operator, reason *string) error {
	if err := p.May(access.ForceRelease); err != nil {
		return err
	}
	*reason = strings.TrimSpace(*reason)
	return input.CheckText("reason", *reason, input.MaxReason)
}

func checkReadRole(p access.Operator) error { return p.May(access.Read) }

// nodeAsReader returns a user who reads the tenants of a node. A node sees less, so the caller narrows the result.
func nodeAsReader(node string, tenants []string) access.Operator {
	return access.Operator{Name: node, Roles: []access.Role{access.Read}, Tenants: tenants}
}

// HiddenScope stands for the name of a scope that the caller does not read.
const HiddenScope = "a scope that you cannot see"

// scopeInText finds what has the form of a scope or of a pattern. Punctuation at its end belongs
// to the sentence.
var scopeInText = regexp.MustCompile(`[a-z][a-z0-9-]*/([a-z-]+):[\w.@+:/*-]*[\w@+*-]`)

// View removes from a row what a user may not see: the names of other scopes, and what the row
// says about them. Which rows the user sees is a matter of Readable.
type View struct{ reads store.Selection }

// ViewOf returns the view of a user.
func ViewOf(p access.Operator) View { return View{Readable(p)} }

func (v View) readsAll() bool { return len(v.reads) == 0 }

// Reads reports whether the user reads s.
func (v View) Reads(s scope.Scope) bool { return v.readsAll() || v.reads.Selects(s.String()) }

// Scope returns the name of s, or HiddenScope.
func (v View) Scope(s scope.Scope) string {
	if v.Reads(s) {
		return s.String()
	}
	return HiddenScope
}

// Tenants returns those of the tenants in which the user reads a scope.
func (v View) Tenants(tenants []string) []string {
	return slices.DeleteFunc(slices.Clone(tenants), func(t string) bool { return !v.reads.Selects(access.WholeTenant(t)) })
}

// Text replaces each name of a scope that the user does not read with HiddenScope.
func (v View) Text(text string) string {
	if v.readsAll() || !strings.Contains(text, "/") {
		return text
	}
	return scopeInText.ReplaceAllStringFunc(text, func(name string) string {
		if !scope.Kind(scopeInText.FindStringSubmatch(name)[1]).Valid() || v.reads.Selects(name) {
			return name
		}
		return HiddenScope
	})
}

// Lease returns l without hidden names in the reason of its end.
func (v View) Lease(l lease.Lease) lease.Lease {
	l.EndDetail = v.Text(l.EndDetail)
	return l
}

// Audit returns a without hidden names in its reason.
func (v View) Audit(a lease.Audit) lease.Audit {
	a.Reason = v.Text(a.Reason)
	return a
}

// Reservation returns r without hidden names in its reasons.
func (v View) Reservation(r reservation.Reservation) reservation.Reservation {
	r.Why, r.EndDetail = v.Text(r.Why), v.Text(r.EndDetail)
	return r
}

// QueuedRequest returns a request with only those of its scopes that the user reads, and the number of
// the others. A reason that can be about one of those is replaced as a whole, because it names
// holders and quotes users.
func (v View) QueuedRequest(w waitqueue.Waiter) coordinator.QueuedRequest {
	if v.readsAll() {
		return coordinator.QueuedRequest{Waiter: w}
	}
	asked := len(w.ScopeRequests)
	w.ScopeRequests = slices.DeleteFunc(slices.Clone(w.ScopeRequests), func(a waitqueue.ScopeRequest) bool { return !v.Reads(a.Scope) })
	hidden := asked - len(w.ScopeRequests)
	w.Parked, w.Detail = v.Text(w.Parked), v.Text(w.Detail)
	if hidden > 0 && w.Parked != "" && !v.Reads(w.ParkedBy) {
		w = w.Park(scope.Scope{}, "waits for "+HiddenScope)
	}
	if hidden > 0 && w.Detail != "" {
		w.Detail = "the details can concern " + HiddenScope
	}
	return coordinator.QueuedRequest{Waiter: w, Hidden: hidden}
}

// redactExplanation removes hidden names from the texts of x. Its waiters and its reservations have none.
func (v View) redactExplanation(x *Explanation) {
	x.Record.Reason = v.Text(x.Record.Reason)
	if x.Draining != nil {
		x.Draining.EndDetail = v.Text(x.Draining.EndDetail)
	}
	if x.Closure != nil {
		*x.Closure = v.redactClosure(*x.Closure)
	}
	for i, l := range x.Recent {
		x.Recent[i] = v.Lease(l)
	}
	for i, a := range x.Audit {
		x.Audit[i] = v.Audit(a)
	}
	for i, h := range x.Holds {
		x.Holds[i].Reason = v.Text(h.Reason)
	}
}

// ScopesOf returns the names of the scopes of a request, with HiddenScope for each hidden one.
func ScopesOf(p coordinator.QueuedRequest) []string {
	var names []string
	for _, a := range p.Waiter.ScopeRequests {
		names = append(names, a.Scope.String())
	}
	return append(names, slices.Repeat([]string{HiddenScope}, p.Hidden)...)
}
